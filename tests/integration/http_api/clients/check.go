// SPDX-License-Identifier: Apache-2.0

// Uses a generated client, and prints the lines that test_generated_clients.py expects.
package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"os"
	"strings"

	"check/zkq"
)

const gib = 1 << 30

var (
	api = newClient()
	ctx = context.WithValue(context.Background(), zkq.ContextAccessToken, os.Getenv("KEY"))
)

func newClient() *zkq.APIClient {
	configuration := zkq.NewConfiguration()
	configuration.Servers = zkq.ServerConfigurations{{URL: os.Getenv("URL") + "/v1"}}
	return zkq.NewAPIClient(configuration)
}

func must[T any](reply T, response *http.Response, err error) T {
	if failure, ok := err.(*zkq.GenericOpenAPIError); ok {
		log.Panicf("%v: %s", err, failure.Body())
	} else if err != nil {
		log.Panic(err)
	}
	return reply
}

func submit(task zkq.TaskDefinition) string {
	request := zkq.TaskSubmitRequest{Tasks: []zkq.TaskSubmitRequestTasksInner{{TaskDefinition: &task}}}
	return must(api.CreatingTasksAPI.TaskSubmit(ctx).TaskSubmitRequest(request).Execute()).Items[0].GetId()
}

func await(id string) *zkq.Task {
	request := zkq.TaskWaitRequest{Ids: []string{id}}
	return must(api.ReadingTasksAPI.TaskWait(ctx).TaskWaitRequest(request).Execute()).Items[0].Task
}

func readOutput(id string) string {
	return strings.TrimSpace(must(api.DefaultAPI.GetTaskOutput(ctx, id).Execute()))
}

func main() {
	task := await(submit(zkq.TaskDefinition{Argv: []string{"echo", "hello"}}))
	fmt.Println("waited:", task.State, task.GetExit(), readOutput(task.Id))
	fmt.Println("unknown member:", task.AdditionalProperties["added_later"])

	held := zkq.TaskDefinition{Argv: []string{"true"}, Hold: new(true), Mem: new(8.0*gib + 1)}
	first, second := submit(held), submit(held)
	stored := must(api.DefaultAPI.GetTask(ctx, first).Execute()).Task.(map[string]any)
	must(api.ChangingTasksAPI.TaskCancel(ctx).TaskCancelRequest(zkq.TaskCancelRequest{Ids: []string{first}}).Execute())
	fmt.Println("cancelled by selector:", await(first).State)
	must(api.DefaultAPI.CancelTask(ctx, second).Execute())
	fmt.Println("cancelled without a body:", await(second).State)

	job := zkq.JobDefinition{
		Defaults: &zkq.JobDefinitionDefaults{TaskLayer: &zkq.TaskLayer{Env: map[string]*string{"MODE": new("preview")}}},
		Tasks:    []zkq.TaskLayer{{Shell: *zkq.NewNullableString(new("echo $MODE"))}},
	}
	id := must(api.CreatingTasksAPI.JobSubmit(ctx).JobSubmitRequest(zkq.JobSubmitRequest{Job: job}).Execute()).GetId()
	await(id)
	fmt.Println("defaults of a job:", readOutput(id+"[1]"))

	setting := zkq.QueueSetRequest{Queue: "default", MaxStoredBytes: new(int64(5*gib + 1))}
	must(api.QueuesAPI.QueueSet(ctx).QueueSetRequest(setting).Execute())
	fmt.Println("max_stored_bytes:", must(api.DefaultAPI.ListQueues(ctx).Execute()).Items[0].GetMaxStoredBytes())
	fmt.Printf("mem: %.0f\n", stored["resources"].(map[string]any)["mem"])
	fmt.Println("workers:", must(api.DefaultAPI.ListWorkers(ctx).Execute()).Items[0].Name)

	held.Hold = nil
	schedule := zkq.PutScheduleRequest{Times: new("@yearly"), Task: &held}
	must(api.DefaultAPI.PutSchedule(ctx, "default", "nightly").PutScheduleRequest(schedule).Execute())
	fmt.Println("schedules:", must(api.DefaultAPI.ListSchedules(ctx, "default").Upcoming(1).Execute()).Items[0].Name)

	// The client validates each reply.
	must(api.ReadingTasksAPI.TaskList(ctx).TaskListRequest(zkq.TaskListRequest{States: []string{"done"}}).Execute())
	must(api.TheClusterAPI.ClusterDoctor(ctx).Execute())
	must(api.TheClusterAPI.ClusterUsage(ctx).Execute())
	must(api.TheClusterAPI.DispatcherList(ctx).Execute())

	_, response, _ := api.DefaultAPI.GetQueue(ctx, "missing").Execute()
	fmt.Println("error:", response.StatusCode)
}

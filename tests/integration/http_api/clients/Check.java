/* SPDX-License-Identifier: Apache-2.0 */
/* Uses a generated client, and prints the lines that test_generated_clients.py expects. */
import java.math.BigDecimal;
import java.util.List;
import java.util.Map;
import org.openapitools.client.ApiClient;
import org.openapitools.client.ApiException;
import org.openapitools.client.api.*;
import org.openapitools.client.model.*;

public class Check {
	static final long GIB = 1L << 30;
	static final ApiClient client = new ApiClient().setBasePath(System.getenv("URL") + "/v1").setReadTimeout(0);
	static final DefaultApi resources = new DefaultApi(client);
	static final CreatingTasksApi creating = new CreatingTasksApi(client);
	static final ReadingTasksApi reading = new ReadingTasksApi(client);

	static String submit(TaskDefinition task) throws ApiException {
		var request = new TaskSubmitRequest().addTasksItem(new TaskSubmitRequestTasksInner(task));
		return creating.taskSubmit(request).getItems().get(0).getId();
	}

	static Task await(String id) throws ApiException {
		return reading.taskWait(new TaskWaitRequest().addIdsItem(id)).getItems().get(0).getTask();
	}

	static String readOutput(String id) throws ApiException {
		return resources.getTaskOutput(id, null, null, null, null, null, null).strip();
	}

	public static void main(String[] args) throws ApiException {
		client.setBearerToken(System.getenv("KEY"));

		String id = submit(new TaskDefinition().argv(List.of("echo", "hello"))
		    .timeLimit(new TaskDefinitionTimeLimit(new BigDecimal(600)))
		    .killGrace(new TaskDefinitionKillGrace("1m"))
		    .where(new TaskDefinitionWhere("worker==w1")));
		Task task = await(id);
		System.out.println("waited: " + task.getState() + " " + task.getExit() + " " + readOutput(id));
		System.out.println("unknown member: " + task.getAdditionalProperty("added_later"));

		var held = new TaskDefinition().argv(List.of("true")).hold(true).mem(8.0 * GIB + 1);
		String first = submit(held), second = submit(held);
		var stored = (Map<?, ?>) resources.getTask(first, null).getTask();
		reading.taskExplain(new TaskExplainRequest().addIdsItem(first)).getItems().get(0).getExplanation();
		new ChangingTasksApi(client).taskCancel(new TaskCancelRequest().addIdsItem(first));
		System.out.println("cancelled by selector: " + await(first).getState());
		resources.cancelTask(second, null);
		System.out.println("cancelled without a body: " + await(second).getState());

		var job = new JobDefinition().addTasksItem(new TaskLayer().shell("echo $MODE"))
		    .defaults(new JobDefinitionDefaults(new TaskLayer().env(Map.of("MODE", "preview"))));
		id = creating.jobSubmit(new JobSubmitRequest().job(job)).getId();
		await(id);
		System.out.println("defaults of a job: " + readOutput(id + "[1]"));

		new QueuesApi(client).queueSet(new QueueSetRequest().queue("default").maxStoredBytes(5 * GIB + 1));
		System.out.println("max_stored_bytes: " + resources.listQueues().getItems().get(0).getMaxStoredBytes());
		System.out.printf("mem: %.0f%n", ((Map<?, ?>) stored.get("resources")).get("mem"));
		System.out.println("workers: " + resources.listWorkers(null).getItems().get(0).getName());

		var schedule = new PutScheduleRequest().times("@yearly").task(held.hold(null));
		resources.putSchedule("default", "nightly", null, schedule);
		System.out.println("schedules: " + resources.listSchedules("default", 1, 1).getItems().get(0).getName());

		// The client validates each reply.
		reading.taskList(new TaskListRequest().addStatesItem(TaskListRequest.StatesEnum.DONE));
		var cluster = new TheClusterApi(client);
		cluster.clusterDoctor(null);
		cluster.clusterUsage(null);
		cluster.dispatcherList(null);

		try {
			resources.getQueue("missing");
		} catch (ApiException error) {
			System.out.println("error: " + error.getCode());
		}
	}
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * gpus.c: detects NVIDIA and AMD GPUs, and restricts tasks to their own; see gpus.h.
 */
#include "config.h"

#include "workerd/root/runner/attempt/gpus.h"

#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define AMD_NODES "/sys/class/kfd/kfd/topology/nodes/*/properties"

static bool has_amd_gpus; /* as of the last gpus_count() */

/*
 * Returns whether a node of AMD's topology, which may also be a CPU, is a usable GPU. A GPU has a render device, which
 * may be missing in a container.
 */
static bool
is_amd_gpu(const char *properties)
{
	FILE *file = fopen(properties, "re");
	char line[128], device[64] = "";
	int minor;

	if (!file)
		return false;
	while (fgets(line, sizeof line, file))
		if (sscanf(line, "drm_render_minor %d", &minor) == 1)
			snprintf(device, sizeof device, "/dev/dri/renderD%d", minor);
	fclose(file);
	return access(device, F_OK) == 0;
}

/* Counts the paths that match pattern and, unless it is NULL, satisfy accept. */
static int
count_paths(const char *pattern, bool (*accept)(const char *path))
{
	glob_t found;
	int count = 0;

	if (glob(pattern, GLOB_NOSORT, NULL, &found) != 0)
		return 0;
	for (size_t i = 0; i < found.gl_pathc; i++)
		count += !accept || accept(found.gl_pathv[i]);
	globfree(&found);
	return count;
}

/* CUDA and ROCm number the accessible GPUs from 0, whatever their device files are called, so the count is enough. */
int
gpus_count(void)
{
	const int nvidia = count_paths("/dev/nvidia[0-9]*", NULL);
	const int amd = nvidia == 0 && access("/dev/kfd", F_OK) == 0 ? count_paths(AMD_NODES, is_amd_gpu) : 0;

	has_amd_gpus = amd > 0;
	return nvidia + amd;
}

struct devices {
	const char *names[INDICES_MAX];
	int count;
};

/* Returns the device that one entry of a *_VISIBLE_DEVICES variable selects, or NULL if the entry is invalid. */
static const char *
find_device(const struct devices *devices, const char *entry)
{
	char *end;
	const long index = strtol(entry, &end, 10);

	if (strncmp(entry, "GPU-", 4) == 0 || strncmp(entry, "MIG-", 4) == 0)
		return entry;
	return end > entry && !*end && index >= 0 && index < devices->count ? devices->names[index] : NULL;
}

/* Keeps the devices that list selects. As in CUDA and ROCm, an invalid or repeated entry ends the list. */
static void
select_devices(struct arena *arena, struct devices *devices, const char *list)
{
	const struct devices before = *devices;
	char *rest = arena_copy(arena, list, strlen(list));

	for (devices->count = 0; rest && devices->count < INDICES_MAX;) {
		rest += strspn(rest, " ");
		const char *name = find_device(&before, strsep(&rest, ","));

		if (!name)
			return;
		for (int i = 0; i < devices->count; i++)
			if (strcmp(devices->names[i], name) == 0)
				return;
		devices->names[devices->count++] = name;
	}
}

const char *
gpus_given(struct arena *arena, int detected)
{
	const bool may_be_amd = has_amd_gpus || detected == 0;
	const char *rocr = may_be_amd ? getenv("ROCR_VISIBLE_DEVICES") : NULL;
	const char *hip = may_be_amd ? getenv("HIP_VISIBLE_DEVICES") : NULL;
	const char *cuda = hip ? hip : getenv("CUDA_VISIBLE_DEVICES");
	struct devices devices = { .count = detected > 0 && detected < INDICES_MAX ? detected : INDICES_MAX };
	const char *list = "";

	if (!rocr && !cuda)
		return NULL;
	for (int i = 0; i < devices.count; i++)
		devices.names[i] = arena_printf(arena, "%d", i);
	if (rocr)
		select_devices(arena, &devices, rocr);
	/* HIP selects from the devices that ROCr leaves, but Slurm sets all variables to the same list. */
	if (cuda && (!rocr || strcmp(cuda, rocr) != 0))
		select_devices(arena, &devices, cuda);
	for (int i = 0; i < devices.count; i++)
		list = arena_printf(arena, "%s%s%s", list, i ? "," : "", devices.names[i]);
	return list;
}

/* Returns "0,1,2" for a list of three devices. */
static const char *
renumber_devices(struct arena *arena, const char *devices)
{
	const char *numbers = "0";

	for (int next = 1; (devices = strchr(devices, ',')); devices++)
		numbers = arena_printf(arena, "%s,%d", numbers, next++);
	return numbers;
}

const char *const *
gpus_variables(struct arena *arena, const struct grant *grant)
{
	const char **list = arena_alloc(arena, 3 * sizeof *list);
	const char *devices = "", *order = getenv("CUDA_DEVICE_ORDER");

	for (int i = 0; i < grant->need.resources.count; i++)
		if (strcmp(grant->need.resources.list[i].name, GPU) == 0 && grant->units[i])
			devices = grant->units[i];
	/* Some frameworks refuse to start if they find the variables of both makers. */
	if (has_amd_gpus) {
		list[0] = arena_printf(arena, "ROCR_VISIBLE_DEVICES=%s", devices);
		/* HIP numbers the devices that ROCr leaves. */
		list[1] =
		    arena_printf(arena, "HIP_VISIBLE_DEVICES=%s", *devices ? renumber_devices(arena, devices) : "");
		return list;
	}
	list[0] = arena_printf(arena, "CUDA_VISIBLE_DEVICES=%s", devices);
	/*
	 * All tasks must number the devices as the worker's own CUDA_VISIBLE_DEVICES does, or two tasks could refer to
	 * the same device by different numbers.
	 */
	list[1] = arena_printf(arena, "CUDA_DEVICE_ORDER=%s", order ? order : "PCI_BUS_ID");
	return list;
}

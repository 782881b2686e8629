/* SPDX-License-Identifier: Apache-2.0 */
/*
 * gpus.c: detects NVIDIA and AMD GPUs, and restricts tasks to their own; see gpus.h.
 */
#include "config.h"

#include "workerd/gpus.h"

#include <glob.h>
#include <stdio.h>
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
	const char **list = arena_alloc(arena, 4 * sizeof *list);
	const char *devices = "";

	for (int i = 0; i < grant->need.resources.count; i++)
		if (strcmp(grant->need.resources.list[i].name, GPU) == 0 && grant->units[i])
			devices = grant->units[i];
	list[0] = arena_printf(arena, "ROCR_VISIBLE_DEVICES=%s", devices);
	/* AMD's HIP also reads CUDA_VISIBLE_DEVICES, as indexes into the devices that ROCR_VISIBLE_DEVICES leaves. */
	list[1] = arena_printf(arena, "CUDA_VISIBLE_DEVICES=%s",
	    has_amd_gpus && *devices ? renumber_devices(arena, devices) : devices);
	/*
	 * Make CUDA number the devices by bus address, or two tasks could refer to the same device by different
	 * numbers.
	 */
	list[2] = "CUDA_DEVICE_ORDER=PCI_BUS_ID";
	return list;
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * doctor.h: the parts of cluster.doctor that gather facts. They return ZKQ_OK or an error of call_read().
 */
#pragma once

#include "lib/diagnosis/facts.h"
#include "lib/handle/requests.h"

struct doctor {
	struct zkq_call *call;
	struct facts facts;
	const char *quorum_ports; /* see facts_read_quorum_ports() */
	int acl_requests;         /* counts toward ACL_REQUESTS_MAX */
};

/* znodes.c: reads the root and the configuration of the ensemble. */
int doctor_read_root(struct doctor *doctor);
/* znodes.c: looks for a part of the tree that this client has no permission to read, and sets facts.denied. */
int doctor_find_denied(struct doctor *doctor);
/* znodes.c: examines ACLs, sizes, names and clocks and, unless facts.dry_run is set, permissions. */
int doctor_read_znodes(struct doctor *doctor);
/* check_quotas.c: reads the ZooKeeper quotas on and above the queues in facts.queues. */
int doctor_read_quotas(struct doctor *doctor);
/* tasks.c: reads the daemons, queues, schedules and their problems. Also returns ZKQ_ENOTREE or ZKQ_ENOAUTH. */
int doctor_read_tasks(struct doctor *doctor);

extern const struct method method_cluster_doctor;

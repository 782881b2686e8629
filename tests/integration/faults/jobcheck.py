# SPDX-License-Identifier: Apache-2.0
"""Checks the jobs of a fault run.

It compares the transaction log with what the client asked for (README, HISTORY), not with the conditions, marks and
records that zkq keeps for a job: those are the subject of tests/audit.
"""
import collections

FAILURES = ("failed", "timeout", "lost", "expired")
STOPPED = ("cancelled", "skipped")

# claims: a list of (zxid of its creation, zxid of its end or None); end: a timing.End, or None
Member = collections.namedtuple("Member", "claims end")
# asked: the "job" of its submit; end: as for a member; members: {number: Member};
# limits: the values of -j that were asked for; cancelled: whether a cancel was asked for
Job = collections.namedtuple("Job", "id asked end members limits cancelled")


def claims_of(job):
    """(zxid of its creation, number of the member) for each claim."""
    return [(begin, number) for number, member in job.members.items() for begin, _ in member.claims]


def state_at(member, zxid):
    return member.end.state if member.end and member.end.zxid < zxid else None


def check_size(job):
    if sorted(job.members) != list(range(1, job.asked["size"] + 1)):
        yield "job: %s has %d members instead of %d" % (job.id, len(job.members), job.asked["size"])


def check_limit(job):
    changes = [
        (zxid, step)
        for member in job.members.values()
        for claim in member.claims
        for zxid, step in zip(claim, (1, -1))
        if zxid
    ]
    claimed = 0
    for zxid, step in sorted(changes) if all(job.limits) else ():
        claimed += step
        if claimed > max(job.limits):
            yield "limit: %d members of %s have a claim at 0x%x, with -j %d" % (claimed, job.id, zxid, max(job.limits))
            return


def check_order(job):
    for zxid, number in claims_of(job):
        needs, needs_any = (job.asked.get(field, {}).get(str(number), ()) for field in ("needs", "needs_any"))
        if number == job.asked.get("final"):
            needs_any = set(job.members) - {number}
        if any(state_at(job.members[other], zxid) != "done" for other in needs) or not all(
            state_at(job.members[other], zxid) for other in needs_any
        ):
            yield "order: member %d of %s was assigned before those that it needs had ended as it asks" % (
                number,
                job.id,
            )
        failures = sum(state_at(member, zxid) in FAILURES for member in job.members.values())
        if job.limits == [1] and failures > job.asked.get("max_fails", failures) and number != job.asked.get("final"):
            yield "limit: member %d of %s was assigned after %d failures" % (number, job.id, failures)


def check_stopped(job):
    """A member that did not run needs a reason."""
    for number, member in job.members.items():
        if not member.end or member.end.state not in STOPPED or job.cancelled:
            continue
        states = {other: state_at(one, member.end.zxid + 1) for other, one in job.members.items()}
        failures = sum(state in FAILURES for state in states.values())
        if number == job.asked.get("final") or (
            failures <= job.asked.get("max_fails", failures)
            and all(states[other] in ("done", None) for other in job.asked.get("needs", {}).get(str(number), ()))
        ):
            yield "order: member %d of %s is %s without a reason" % (number, job.id, member.end.state)


def check_result(job):
    states = collections.Counter(state_at(member, job.end.zxid + 1) for member in job.members.values())
    if set(states) == {"done"} and job.end.state != "done" and not (job.cancelled and job.end.state == "cancelled"):
        yield "result: %s is %s, and its members were %s" % (job.id, job.end.state, dict(states))


def judge(job):
    """Returns the violations, as sentences."""
    if wrong := list(check_size(job)):
        return wrong
    return [*check_limit(job), *check_order(job), *check_stopped(job), *(check_result(job) if job.end else ())]

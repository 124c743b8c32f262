//! Jobs and CronJobs.

use balsa_proto::steps::Stage;

use crate::object::Object;
use crate::upstream;
use crate::why::engine::Check::{Many, One};
use crate::why::engine::{Context, Rule, rule};
use crate::why::finding::{Finding, Severity};
use crate::why::state::{due_after, overdue};
use crate::why::{change, command, pods};
use crate::words::{counted, message};

pub const RULES: &[Rule] = &[
    rule("suspended", &["Job", "CronJob"], "suspension", One(suspended)),
    rule("job-failed", &["Job"], "", One(job_failed)),
    rule("no-parallelism", &["Job"], "", One(no_parallelism)),
    rule("schedule-never-due", &["CronJob"], "schedule", One(never_due)),
    rule("runs-skipped", &["CronJob"], "concurrency", One(runs_skipped)),
    rule("runs-replaced", &["CronJob"], "", One(runs_replaced)),
    rule("last-job", &["CronJob"], "its last jobs", Many(last_job)),
    rule("run-missed", &["CronJob"], "", One(run_missed)),
];

/// Seconds that the controller may be late.
const LATE: i64 = 10;

fn suspended(cx: &Context, object: &Object) -> Option<Finding> {
    (is_true!(object, [Job, CronJob].spec.suspend) && !object.is_finished()).then(|| {
        let children = if object.kind() == "Job" { "pods" } else { "jobs" };
        note!("{} is suspended (spec.suspend), so it starts no {children}", cx.it(object))
            .since(change::named(cx, object, path!(Job.spec.suspend), "suspended it"))
            .remedy("set spec.suspend to false")
            .explaining()
    })
}

/// The finding of the last pod that failed, from the record if the Job has deleted it.
fn last_failure(cx: &Context, job: &Object) -> Option<Finding> {
    let failed: Vec<&Object> =
        cx.owned(job, "Pod").into_iter().filter(|pod| pod.phase() == "Failed" && !pod.is_terminating()).collect();
    pods::findings(cx, &failed).into_iter().next().or_else(|| {
        let name = cx.history_of(job)?.steps_of(Stage::Event).rev().find_map(|step| upstream::created_pod(&step.message))?;
        let pod = pods::last_state(cx.catalog.by_id("Pod")?, cx.history("Pod", job.namespace(), name)?)?;
        let deleted = format!("{pod} has been deleted; `balsa story {}/{name}` shows its history", job.namespace());
        Some(cx.findings(&pod).into_iter().next()?.evidence([deleted]))
    })
}

fn job_failed(cx: &Context, job: &Object) -> Option<Finding> {
    let failed = ["Failed", "FailureTarget"].map(|kind| job.condition(kind)).into_iter().find(|one| one.status == "True")?;
    let (it, pod) = (cx.it(job), last_failure(cx, job));
    let (limit, remedy) = match failed.reason.as_str() {
        "BackoffLimitExceeded" => (
            format!("{it} reached its backoffLimit of {}", number!(job, Job.spec.backoff_limit)),
            "correct the failure, then create the Job again",
        ),
        "DeadlineExceeded" => (
            format!("{it} exceeded its activeDeadlineSeconds of {}", number!(job, Job.spec.active_deadline_seconds)),
            "raise or remove activeDeadlineSeconds, and create the Job again",
        ),
        "PodFailurePolicy" => {
            (format!("{} ended it without a retry", cx.its(job, "podFailurePolicy")), "correct the failure, or the policy")
        }
        reason => {
            (format!("{it} ended with {reason} ({})", message(&failed.message)), "correct the failure, then create the Job again")
        }
    };
    let Some(pod) = pod else { return Some(problem!("{limit}").remedy(remedy)) };
    let Finding { change, evidence, output, remedies, command, .. } = pod.clone();
    let command = command.and_then(|repair| command::with_new_run(cx, job, repair));
    let (cause, joint) =
        (Finding { change: None, ..pod }.statement(), if failed.reason == "DeadlineExceeded" { "; earlier," } else { " after" });
    let remedies = remedies.into_iter().map(|remedy| format!("{remedy}; then create the Job again")).collect();
    Some(Finding { change, evidence, output, remedies, command, ..problem!("{limit}{joint} {cause}") })
}

fn no_parallelism(cx: &Context, job: &Object) -> Option<Finding> {
    (get!(job, Job.spec.parallelism) == Some(&0) && !job.is_finished()).then(|| {
        note!("{} is 0, so it starts no pods", cx.its(job, "parallelism"))
            .remedy("set spec.parallelism to 1 or more")
            .explaining()
    })
}

fn never_due(cx: &Context, cron: &Object) -> Option<Finding> {
    due_after(cron, cx.now_us())?.is_none().then(|| {
        problem!(
            "{} is never due, because no such date exists",
            cx.its(cron, &format!("schedule \"{}\"", text!(cron, CronJob.spec.schedule)))
        )
        .remedy("correct it; its fields are minute, hour, day of the month, month and day of the week")
    })
}

fn runs_skipped(cx: &Context, cron: &Object) -> Option<Finding> {
    let due = overdue(cx, cron).filter(|_| text!(cron, CronJob.spec.concurrency_policy) == "Forbid")?;
    let job = cx.owned(cron, "Job").into_iter().find(|job| !job.is_finished())?;
    let skips = format!("{} skips its runs (concurrencyPolicy Forbid) while {job} is still active", cx.it(cron));
    if let Some(stuck) = cx.findings(job).into_iter().find(|finding| finding.severity == Severity::Problem) {
        return Some(Finding { effect: Some(skips), ..stuck });
    }
    // One skipped run is what Forbid is for.
    let is_first = due_after(cron, due)?? > cx.now_us();
    if let Some(slow) = cx.obstacles(job).into_iter().next().filter(|_| !is_first) {
        return Some(Finding { effect: Some(skips), ..slow.severity(Severity::Problem) });
    }
    let finding = problem!("{skips}; that job began {} ago", cx.age(job.created_us()))
        .evidence([format!("the first skipped run was due {} ago", cx.age(due))])
        .remedy(format!("if the job hangs: `kubectl delete {}`", job.arguments()))
        .remedy("set activeDeadlineSeconds in the job template");
    Some(finding.explaining().lowered(is_first, Severity::Note))
}

fn runs_replaced(cx: &Context, cron: &Object) -> Option<Finding> {
    (text!(cron, CronJob.spec.concurrency_policy) == "Replace").then_some(())?;
    let finished = cx.owned(cron, "Job").into_iter().filter(|job| job.is_finished()).map(Object::created_us);
    let since = finished.chain(time!(cron, CronJob.status.last_successful_time)).chain([cron.created_us()]).max()?;
    // A run was started after that, and has not been seen to finish before a later one began.
    let is_replaced = due_after(cron, since)?? < time!(cron, CronJob.status.last_schedule_time)?
        && cx.event(cron, "SuccessfulDelete").is_some();
    (is_replaced && get!(cron, CronJob.spec.successful_jobs_history_limit) != Some(&0)).then(|| {
        problem!(
            "{} do not finish, because concurrencyPolicy Replace deletes each one when the next is due",
            cx.its(cron, "jobs")
        )
        .likely()
        .remedy("run it less often, or use concurrencyPolicy: Forbid")
    })
}

/// The jobs that are active, and the last one that finished.
fn last_job(cx: &Context, cron: &Object) -> Vec<Finding> {
    let (finished, active): (Vec<&Object>, Vec<&Object>) = cx.owned(cron, "Job").into_iter().partition(|job| job.is_finished());
    let newest = |jobs: Vec<&'_ Object>| {
        jobs.into_iter().max_by_key(|job| job.created_us()).map(|job| cx.findings(job)).unwrap_or_default()
    };
    let overlapping = (active.len() > 1).then(|| {
        note!("{} has {} active at once, because concurrencyPolicy is Allow", cx.it(cron), counted(active.len(), "job"))
            .remedy("set concurrencyPolicy: Forbid")
    });
    newest(finished).into_iter().chain(newest(active)).chain(overlapping).collect()
}

fn run_missed(cx: &Context, cron: &Object) -> Option<Finding> {
    let due = overdue(cx, cron).filter(|due| cx.seconds_since(*due) > LATE)?;
    let deadline =
        get!(cron, CronJob.spec.starting_deadline_seconds).copied().filter(|deadline| cx.seconds_since(due) > *deadline)?;
    let finding = problem!(
        "{} missed the run that was due {} ago, because it could not start within its startingDeadlineSeconds of {deadline}",
        cx.it(cron),
        cx.age(due)
    );
    Some(finding.remedy("raise or remove startingDeadlineSeconds").explaining().lowered(deadline >= LATE, Severity::Note))
}

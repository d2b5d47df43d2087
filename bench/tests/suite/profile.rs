//! `qlab run --profile`.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use qlab_report::format::profile::{Component, Role};

use crate::hosts::{LOGIN, some_hosts};
use crate::{
    End, await_replica, cells, entries, qlab, qlab_in, run, run_dir, sorted, stored, temp_dir, wait_until,
};

const LOAD: &str = "--load closed:64 --keys 100 --warmup 0s --measure 1s --disk 1ms";

#[test]
fn without_perf_or_its_permission_nothing_is_measured() {
    let (path, out) = (temp_dir(), temp_dir());
    let attempt =
        || qlab(&format!("run {LOAD} --profile"), out.path()).env("PATH", path.path()).end().exits(2);
    attempt().says("perf is not installed");
    let perf = path.path().join("perf");
    fs::write(&perf, "#!/bin/sh\necho Access to performance monitoring is limited. >&2\nexit 255").unwrap();
    fs::set_permissions(&perf, fs::Permissions::from_mode(0o755)).unwrap();
    attempt().says("perf_event_paranoid=1").says("monitoring is limited");
    assert_eq!(entries(out.path()), [] as [std::path::PathBuf; 0]);
    qlab_in(out.path(), "predict --profile").exits(2).says("cannot be profiled");
}

#[test]
fn a_process_is_named_for_its_role() {
    let out = temp_dir();
    let mut child =
        qlab("run --system unreplicated --load open:10 --keys 1 --warmup 0s --measure 10m", out.path())
            .spawn()
            .unwrap();
    let name = |process: &std::path::Path| fs::read_to_string(process.join("comm")).unwrap();
    let replica = await_replica(out.path());
    wait_until("the name of a leader", || name(&replica) == "leader-0\n");
    assert_eq!(name(format!("/proc/{}", child.id()).as_ref()), "qlab\n");
    child.kill().unwrap();
    child.wait().unwrap();
}

#[test]
#[ignore = "needs perf, and the right to sample"]
fn every_role_is_sampled_with_its_callers_here_and_on_other_hosts() {
    let dir = temp_dir();
    for flags in [String::new(), format!("--hosts {}", some_hosts(4, dir.path(), LOGIN))] {
        let printed = run(
            &format!("--system pbft --option pbft.authentication=signatures {LOAD} --profile {flags}"),
            &dir.path().join("out"),
        );
        let [row] = sorted(cells(&printed));
        let roles = Vec::from_iter(row.profile.iter().map(|it| it.role));
        assert!(roles.contains(&Role::Generators) && roles.len() > 1, "{roles:?}");
        let has = |component| row.profile[0].us_per_op.contains_key(&component);
        assert!(
            [Component::Kernel, Component::Transport, Component::Signatures].into_iter().all(has),
            "{row:?}"
        );

        let stacks = stored(&printed, "stacks.folded");
        let is_called = |line: &&str| line.contains("Host::run;") && line.contains(";qlab_pbft::");
        assert!(stacks.lines().find(is_called).is_some_and(|it| it.starts_with("pbft;cell;")), "{stacks}");
        let folded_us: f64 =
            stacks.lines().map(|it| it.rsplit_once(' ').unwrap().1.parse::<f64>().unwrap()).sum();
        let per_op_us: f64 = row.profile.iter().flat_map(|it| it.us_per_op.values()).sum();
        assert!((per_op_us * row.throughput_per_s.unwrap() / folded_us - 1.0).abs() < 0.01);
    }
}

#[test]
#[ignore = "needs perf, and the right to sample"]
fn a_profiled_row_is_not_compared_with_another() {
    let dir = temp_dir();
    let [plain, profiled] = ["", "--profile"].map(|flag| run(&format!("{LOAD} {flag}"), dir.path()));
    let compare = format!("compare '{}' '{}'", run_dir(&plain).display(), run_dir(&profiled).display());
    let ended = qlab_in(dir.path(), &compare).fails();
    assert!(format!("{ended}").contains("profiled"), "{ended}");
}

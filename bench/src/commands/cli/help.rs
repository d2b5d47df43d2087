//! The texts below the flags: short ones for `-h`, and long ones for `--help`.

pub(super) const SHORT: &str = "\
Examples:
  qlab                                    compare seven systems, in a minute
  qlab run --system raft,pbft             measure two systems
  qlab run --faults kill-leader@2s        what does a crash cost?

qlab COMMAND -h shows the usual flags, and --help all of them.";

pub(super) const RUN_SHORT: &str = "\
Each value of a list makes a row. --help shows all flags.

Examples:
  qlab run --system raft,pbft --load closed:1,closed:256
  qlab run --system raft --option raft.batching=false,true --rounds 3
  qlab run --system raft --load open:10k --faults kill-leader@2s";

pub(super) const CAPACITY_SHORT: &str = "\
Examples:
  qlab capacity raft multi-paxos
  qlab capacity raft --slo p99.9=50ms --read-fraction 0.5
  qlab capacity raft --replicas 3,5,7";

pub(super) const LONG: &str = "\
Examples:
  qlab                                  compare seven systems, in a minute
  qlab list                             systems, plans, options, faults, metrics
  qlab run floor                        measure the cost of replication
  qlab run floor --value-bytes 1024     run a plan with a changed value
  qlab run --load closed:256            measure one configuration, from flags
  qlab run --faults kill-leader@2s      how does a crash affect clients?
  qlab run wan                          replicas and clients in several regions
  qlab run gossip                       spread of updates, failure detection
  qlab run gossip-worlds                the same with 10,000 simulated nodes
  qlab run clock                        errors of synchronised clocks
  qlab capacity raft pbft               the highest rate with p99 within 50 ms
  qlab predict --replicas 5             what would five machines do?
  qlab sim raft                         1,000 simulated runs with random faults
  qlab doctor                           check this machine

Examples in a clone of the repository:
  qlab ab HEAD~1 HEAD --turns           is the newer revision slower?
  qlab compare --costs HEAD~1 HEAD      does it need more messages or fsyncs?
  qlab trend headline                   a plan's metrics over the git history
  qlab report results/runs/single/*/*   the full tables of a stored run
  qlab check docs/examples/history.jsonl

Exit code: 0 when everything holds, 1 when a verdict is violated, --slo is
missed, a version is slower or the command failed, 2 when the command line is
wrong or qlab ab failed, 3 when the answer is unknown: a verdict is, a fault
never struck, or a system was not measured or has no capacity. Without --slo,
an INVALID row alone does not change the code.";

pub(super) const CAPACITY_LONG: &str = "\
The rate is doubled until one fails, then bisected. A rate passes if the history
is correct, 98 % of the operations due complete, fewer than 0.1 % fail, the
latency is within the SLO, and 99 % of the writes are visible at all replicas
within a second, a time that does not grow. The report shows each rate.

The answer is an estimate with its 95% CI over the rounds. By default there are
four rounds, and a rate is measured for 2s. A system then takes two to three
minutes. The first round is the longest.

An existing cluster gets a higher rate only after one that passed, never again
a rate at which it lost its leader, and no overload without --overload.

Examples:
  qlab capacity raft multi-paxos pbft abd
  qlab capacity raft --slo p99.9=50ms --read-fraction 0.5
  qlab capacity gossip raft --slo p99=50ms+visible=200ms
  qlab capacity raft --replicas 3,5,7 --repeats 3
  qlab capacity raft --option raft.batching=true,false
  qlab capacity etcd --endpoints 10.0.0.1,10.0.0.2,10.0.0.3 --max-rate 5k";

pub(super) fn run_long() -> String {
    let faults = crate::commands::list::fault_summaries();
    format!(
        "\
Without PLAN, flags that describe a cell define a plan with one cell for each
system. Without such flags, the plan quick runs. With PLAN, flags replace the
plan's values in every cell.

Values may be typed as tables show them: 10k, 4KiB, 1.2 kB, 50%, 1.5s, 500µs,
1m30s. Case does not count in names.

Loads:
  closed:64             64 requests are outstanding; a reply releases the next
  open:20000            20,000 operations per second with Poisson arrivals;
                        latency counts from the time at which each was due
  open:20000/constant   the same rate with equal intervals
  open:1000,open:3000   several loads, for a row each
  saturate              more and more requests are outstanding, until the
                        throughput of the system stops growing
  capacity:p99=10ms     rates until the highest one is found that keeps this
                        SLO, as in qlab capacity

Sites: with --sites, datagrams between replicas and clients take as long as
between the regions of a cloud provider, on one host. Timeouts suit the
distances, and are printed. Without a leader, clients use the nearest replica.
A table compares the latencies of reads and writes at each site of clients with
those that follow from the distances alone. The error for an unknown site lists
all sites.

Faults, written KIND[:ARGUMENT]@START/DURATION and separated by commas. They may
overlap. START counts from the beginning of the measured window. The default
DURATION is 1s. Replicas are numbered from 0.
qlab list faults has the details.

{faults}\
random, random:7          A whole schedule is drawn from --seed or from 7, and
                          printed.

The members of a product can only be killed and paused. The nodes of --program
also take the faults of links. Byzantine faults are for systems that tolerate
them. A cell with these has no other faults, and strikes at most f of 3f + 1
replicas.

A run ends with one row for each system or setting, in at most 80 columns. The
tables of --all are wrapped or transposed to fit a terminal, and have their full
width in a file or a pipe. qlab report RUN prints them for a stored run.
Ctrl-C, SIGTERM and SIGHUP end the run and keep what was measured.

Examples:
  qlab run
  qlab run floor --out my-results
  qlab run bench/plans/quick.toml --json
  qlab run overview --dry-run
  qlab run --machine locks --keys 8
  qlab run --system raft --load open:5k --slo p99=10ms,failed=0
  qlab run --system raft,pbft --replicas 3..15 --read-fraction 0,0.9
  qlab run --system raft,pbft --tolerate 1,2,3 --load closed:1,closed:64
  qlab run --system raft,abd --groups 1,2,4 --load saturate
  qlab run --system raft --read-fraction 0.95 --key-distribution zipf:0.99
  qlab run --load open:10000/constant --faults kill-leader@2s,loss@5s/500ms
  qlab run --sites virginia+ireland+tokyo --client-site ireland --load open:250
  qlab run --sites virginia+ireland+tokyo --client-site all --leader-site all
  qlab run --system raft,etcd --workload a
  qlab run --system etcd --endpoints 10.0.0.1:2379 --load open:500
  qlab run --program scripts/raft-node.py --load open:200 --faults partition@2s
  qlab run floor --hosts a,b,c,d
  qlab run --hosts a,b,c --launcher 'srun -N1 -n1 -w {{host}}'"
    )
}

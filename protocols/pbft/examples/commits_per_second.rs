//! What agreement costs in computing alone: four replicas pumped in one thread, without network, disk or state machine.
//!
//! `cargo run --release -p qlab-pbft --example commits_per_second`

use std::time::{Duration, Instant};

use qlab_driver::Driver;
use qlab_kernel::{
    BatchBuilder, Commit, Image, Input, Lsn, NodeId, NodeSet, Request, Seat, Sequence, SessionId, Ticket,
    Time, WallTime,
};
use qlab_keys::{Authentication, ClientKeys, Keyring, Prover, public_key};
use qlab_pbft::{Config, Message, Pbft};

const REPLICAS: u16 = 4;
const COMMAND_BYTES: usize = 64;
const MEASURE: Duration = Duration::from_secs(2);

struct Replica {
    driver: Driver<Pbft>,
    inbox: Vec<Input<Message>>,
    entries: u64,
}

#[expect(clippy::print_stdout, reason = "the example prints its results")]
fn main() {
    println!(
        "{:<11} {:<11} {:>9} {:>12} {:>12} {:>14}",
        "keys", "requests", "per burst", "entries/s", "requests/s", "verified/entry"
    );
    for authentication in [Authentication::Macs, Authentication::Signatures] {
        for per_burst in [1, 64] {
            let simulated = Keyring::simulated(usize::from(REPLICAS), 1, 1);
            let prover = simulated.prover(0, authentication);
            let rings = vec![simulated; usize::from(REPLICAS)];
            report(
                "simulated",
                authentication,
                per_burst,
                &measure(&rings, &prover, authentication, per_burst),
            );
            let (rings, prover) = real(authentication);
            report(
                "Ed25519",
                authentication,
                per_burst,
                &measure(&rings, &prover, authentication, per_burst),
            );
        }
    }
}

struct Measured {
    entries: f64,
    requests: f64,
    verified: f64,
}

#[expect(clippy::print_stdout, reason = "the example prints its results")]
fn report(keys: &str, authentication: Authentication, per_burst: usize, measured: &Measured) {
    let authentication = format!("{authentication:?}").to_lowercase();
    let Measured { entries, requests, verified } = measured;
    println!(
        "{keys:<11} {authentication:<11} {per_burst:>9} {entries:>12.0} {requests:>12.0} {verified:>14.1}"
    );
}

/// Ed25519 keys for all replicas and the client.
fn real(authentication: Authentication) -> (Vec<Keyring>, Prover) {
    let secret = |place: u8| [place + 1; 32];
    let mac = |place: u8| [place + 100; 32];
    let client_secret = [99; 32];
    let publics: Vec<[u8; 32]> = (0..REPLICAS as u8).map(|place| public_key(&secret(place))).collect();
    let ring = |place: u8| {
        let client = ClientKeys { public: public_key(&client_secret), mac: mac(place) };
        Keyring::new(NodeId(place.into()), &secret(place), &publics, &[client])
            .expect("the keys belong together")
    };
    let prover = match authentication {
        Authentication::Macs => Prover::macs((0..REPLICAS as u8).map(mac).collect()),
        Authentication::Signatures => Prover::signing(&client_secret),
    };
    ((0..REPLICAS as u8).map(ring).collect(), prover)
}

#[expect(clippy::disallowed_methods, reason = "the example measures real time")]
fn measure(rings: &[Keyring], prover: &Prover, authentication: Authentication, per_burst: usize) -> Measured {
    let mut replicas: Vec<Replica> =
        rings.iter().enumerate().map(|(place, keys)| start(place as u16, keys, authentication)).collect();
    let mut requests = (1..).map(|sequence| request(sequence, prover));
    settle(&mut replicas);
    let (begin, mut asked) = (Instant::now(), 0);
    // Time spent on making requests. It does not count, because clients run on other hosts.
    let mut request_time = Duration::ZERO;
    while begin.elapsed() < MEASURE {
        let making = Instant::now();
        let burst: Vec<Input<Message>> = requests.by_ref().take(per_burst).collect();
        request_time += making.elapsed();
        asked += burst.len();
        replicas[0].inbox.extend(burst);
        settle(&mut replicas);
    }
    let seconds = (begin.elapsed() - request_time).as_secs_f64();
    let entries =
        replicas.iter().map(|replica| replica.entries).min().expect("there is at least one replica") as f64;
    let verified = replicas.iter().map(|replica| replica.driver.core().work().verified()).sum::<u64>() as f64;
    Measured { entries: entries / seconds, requests: asked as f64 / seconds, verified: verified / entries }
}

fn start(place: u16, keys: &Keyring, authentication: Authentication) -> Replica {
    let seat = Seat { me: NodeId(place), members: NodeSet::first(usize::from(REPLICAS)), seed: 1 };
    let config = Config { authentication, ..Config::new(keys.clone()) };
    let driver = Driver::recover(seat, &config, Time(0), std::iter::empty(), Lsn::ZERO);
    Replica { driver, inbox: vec![Input::Timeout], entries: 0 }
}

fn request(sequence: u64, prover: &Prover) -> Input<Message> {
    let mut builder = BatchBuilder::new();
    builder.begin(SessionId(1), Sequence(sequence), Sequence(sequence));
    builder.push_bytes(&[7; COMMAND_BYTES]);
    let request = Request::Write(builder.finish());
    let proof = prover.prove(&request);
    Input::Request { ticket: Ticket(1), request, proof }
}

/// Passes messages around until there are none.
fn settle(replicas: &mut [Replica]) {
    let now = Time(1);
    let is_busy =
        |Replica { driver, inbox, .. }: &Replica| !inbox.is_empty() || driver.last() > driver.durable();
    while replicas.iter().any(is_busy) {
        for place in 0..replicas.len() {
            if !is_busy(&replicas[place]) {
                continue;
            }
            let Replica { driver, inbox, entries } = &mut replicas[place];
            driver.begin(now, WallTime(now.0), driver.last());
            inbox.drain(..).for_each(|input| driver.step(now, input));
            driver.end(now, |_| {});
            let executed = driver.core().executed();
            for commit in driver.take_commits() {
                match commit {
                    Commit::Apply { index, .. } | Commit::Tentative { index, .. } => *entries = index.0,
                    // The state machine of this example has no state.
                    Commit::Capture => {
                        inbox.push(Input::Captured { index: executed, image: Image::default() })
                    }
                    Commit::Confirm | Commit::Query { .. } | Commit::Restore { .. } => {}
                }
            }
            let sends: Vec<_> = driver.take_sends().collect();
            let from = NodeId(place as u16);
            for outgoing in sends {
                let input = Input::Message { from, message: outgoing.message };
                replicas[usize::from(outgoing.to.0)].inbox.push(input);
            }
        }
    }
}

use std::io::{BufRead, BufReader};

use serde_json::json;

use super::network::INITIALISER;
use super::*;
use crate::maelstrom::now;

/// The streams of a node that has got `init`.
fn started(router: &Router, number: usize) -> BufReader<UnixStream> {
    let ((own, other), (errors, _)) = (UnixStream::pair().unwrap(), UnixStream::pair().unwrap());
    let (input, log) = (other.try_clone().unwrap().into(), File::create("/dev/null").unwrap());
    router.attach(number, Streams { input, output: other.into(), errors: errors.into(), log }, None).unwrap();
    let mut node = BufReader::new(own);
    assert_eq!(receive(&mut node)["body"]["node_id"], format!("n{number}"));
    node
}

/// The streams of a node that has answered `init`.
fn node(router: &Router, number: usize) -> BufReader<UnixStream> {
    let node = started(router, number);
    send_body(&node, INITIALISER, &json!({ "type": "init_ok" }));
    node
}

fn receive(node: &mut BufReader<UnixStream>) -> serde_json::Value {
    serde_json::from_str(&node.lines().next().unwrap().unwrap()).unwrap()
}

fn send(node: &BufReader<UnixStream>, dest: &str, number: usize) {
    send_body(node, dest, &json!({ "type": "x", "number": number }));
}

fn send_body(node: &BufReader<UnixStream>, dest: &str, body: &serde_json::Value) {
    writeln!(node.get_ref(), "{}", json!({ "src": "n0", "dest": dest, "body": body })).unwrap();
}

/// Sends messages from the first node to the second one under a condition. Returns the numbers of those that arrive.
fn arrivals(count: usize, condition: fn(&mut Links)) -> Vec<usize> {
    let router = Router::start(2, Names::default(), Links::default(), 7).unwrap();
    let (mut first, mut second) = (node(&router, 0), node(&router, 1));
    router.change_links(condition).unwrap();
    (0..count).for_each(|number| send(&first, "n1", number));
    // No condition affects a message of a node to itself, and the router has read the others when it arrives.
    send(&first, "n0", 0);
    receive(&mut first);
    router.change_links(|links| (links.loss, links.cut) = (0.0, BTreeSet::new())).unwrap();
    send(&first, "n1", count);
    let numbers =
        std::iter::repeat_with(|| receive(&mut second)["body"]["number"].as_u64().unwrap() as usize);
    numbers.take_while(|number| *number < count).collect()
}

#[test]
fn links_cut_lose_and_delay_messages() {
    assert_eq!(arrivals(3, |_| {}), [0, 1, 2]);
    assert_eq!(arrivals(3, |links| links.cut = [(0, 1)].into()), [0; 0]);
    assert_eq!(arrivals(3, |links| links.cut = [(1, 0)].into()), [0, 1, 2]);
    assert!((700..800).contains(&arrivals(1000, |links| links.loss = 0.25).len()));
    let before = now();
    assert_eq!(arrivals(3, |links| links.delay = Duration::from_millis(80)), [0, 1, 2]);
    assert!(now() - before >= Duration::from_millis(80));
}

#[test]
fn a_message_between_nodes_may_have_any_body() {
    let router = Router::start(2, Names::default(), Links::default(), 7).unwrap();
    let (first, mut second) = (node(&router, 0), node(&router, 1));
    for body in
        [json!({}), json!({ "type": { "a": 1 } }), json!([1, 2]), json!("text"), json!(7), json!(null)]
    {
        send_body(&first, "n1", &body);
        assert_eq!(receive(&mut second)["body"], body);
    }
}

#[test]
fn messages_wait_in_their_order_until_a_node_has_answered_init_also_after_its_restart() {
    for delay in [Duration::ZERO, Duration::from_nanos(1)] {
        let router = Router::start(2, Names::default(), Links { delay, ..Links::default() }, 7).unwrap();
        let mut first = node(&router, 0);
        for _life in 0..2 {
            let mut second = started(&router, 1);
            (0..3).for_each(|number| send(&first, "n1", number));
            // When this one returns, the router has read the others. It writes them in the same round, or in the next if they are delayed.
            send(&first, "n0", 0);
            receive(&mut first);
            (0..2).for_each(|_| drop(router.states().unwrap()));
            second.get_ref().set_nonblocking(true).unwrap();
            assert_eq!(second.fill_buf().unwrap_err().kind(), io::ErrorKind::WouldBlock);
            second.get_ref().set_nonblocking(false).unwrap();
            send_body(&second, INITIALISER, &json!({ "type": "init_ok" }));
            (0..3).for_each(|number| assert_eq!(receive(&mut second)["body"]["number"], number));
        }
    }
}

#[test]
fn messages_of_services_are_delayed_and_lost_both_ways_but_not_cut_off() {
    let delay = Duration::from_millis(40);
    let links = Links { delay, cut: [(0, 1), (1, 0)].into(), ..Links::default() };
    let router = Router::start(2, Names::default(), links, 7).unwrap();
    let (mut first, before, ts) = (node(&router, 0), now(), json!({ "type": "ts", "msg_id": 5 }));
    send_body(&first, "lin-tso", &ts);
    let body = json!({ "type": "ts_ok", "ts": 0, "in_reply_to": 5 });
    assert_eq!(receive(&mut first), json!({ "src": "lin-tso", "dest": "n0", "body": body }));
    assert!(now() - before >= 2 * delay);

    router.change_links(|links| (links.delay, links.loss) = (Duration::ZERO, 0.5)).unwrap();
    (0..1000).for_each(|_| send_body(&first, "lin-tso", &ts));
    send(&first, "n0", 0);
    let answers: Vec<_> = std::iter::from_fn(|| receive(&mut first)["body"]["ts"].as_u64()).collect();
    assert!((200..300).contains(&answers.len()) && (450..550).contains(answers.last().unwrap()));
}

#[test]
fn all_messages_without_a_client_count_as_between_nodes_also_after_a_restart() {
    let router =
        Router::start(2, Names::default(), Links { cut: [(0, 1)].into(), ..Links::default() }, 7).unwrap();
    for life in 1..=2 {
        let mut first = node(&router, 0);
        writeln!(first.get_ref(), "{}", json!({ "src": "c1", "dest": "n1", "body": {} })).unwrap();
        ["c1", "n1", "seq-kv", "n0"].iter().for_each(|dest| send(&first, dest, 0));
        assert_eq!([(); 2].map(|()| receive(&mut first)["src"].take()), ["seq-kv", "n0"]);
        assert_eq!(router.messages_between_nodes().unwrap(), 4 * life);
    }
}

#[test]
fn a_node_may_use_a_service_before_it_answers_init() {
    let router = Router::start(1, Names::default(), Links::default(), 7).unwrap();
    let mut first = started(&router, 0);
    ["n0", "seq-kv"].iter().for_each(|dest| send(&first, dest, 0));
    assert_eq!(receive(&mut first)["src"], "seq-kv");
    send_body(&first, INITIALISER, &json!({ "type": "init_ok" }));
    assert_eq!(receive(&mut first)["src"], "n0");
}

#[test]
fn a_service_answers_the_client_whose_request_a_node_has_passed_on() {
    let router = Router::start(1, Names::default(), Links::default(), 7).unwrap();
    let (mut first, client) = (node(&router, 0), std::net::TcpStream::connect(router.address()).unwrap());
    writeln!(&client, "{}", json!({ "src": "c1", "dest": "n0", "body": { "type": "ts" } })).unwrap();
    let mut request = receive(&mut first);
    request["dest"] = json!("lin-tso");
    writeln!(first.get_ref(), "{request}").unwrap();
    assert!(BufReader::new(client).lines().next().unwrap().unwrap().contains("ts_ok"));
    assert_eq!(router.messages_between_nodes().unwrap(), 0);
}

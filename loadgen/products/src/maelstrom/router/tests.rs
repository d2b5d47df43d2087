use std::io::{BufRead, BufReader};

use super::*;

/// The streams of a node that has got `init`.
fn started(router: &Router, number: usize) -> BufReader<UnixStream> {
    let ((own, other), (errors, _)) = (UnixStream::pair().unwrap(), UnixStream::pair().unwrap());
    let (input, log) = (other.try_clone().unwrap().into(), File::create("/dev/null").unwrap());
    router.attach(number, Streams { input, output: other.into(), errors: errors.into(), log }).unwrap();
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
    let router = Router::start(2, Links::default(), 7).unwrap();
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
    let router = Router::start(2, Links::default(), 7).unwrap();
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
        let router = Router::start(2, Links { delay, ..Links::default() }, 7).unwrap();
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

//! Keys that are divided among groups, each with a store of its own.

use qlab_kernel::command::Command;

use super::*;

const GROUPS: usize = 3;

/// Two clients, with all sessions open.
struct Divided {
    world: World,
    stores: [Store; GROUPS],
}

impl Divided {
    fn open(load: &str) -> Self {
        let (load, config) = (load.parse().unwrap(), config(2 * GROUPS, 2 * GROUPS, 512));
        let tape = Tape::draw(load, "0".parse().unwrap(), KeyDistribution::Uniform, config.keys, 10_000, 7);
        let world = World::new(Driver::new(DriverConfig { groups: GROUPS, ..config }, load, tape));
        let mut it = Self { world, stores: Default::default() };
        (0..2 * GROUPS).for_each(|link| it.world.driver.link_up(link));
        it.turn(None);
        assert!(it.world.driver.is_ready());
        let window = Window { start_ns: it.world.now_ns, end_ns: it.world.now_ns + 1000 * MS };
        it.world.driver.begin_load(window.start_ns, window, 100 * MS);
        it
    }

    /// A millisecond in which all groups answer but the `silent` one. Returns each key that was sent, with the group that got it.
    fn turn(&mut self, silent: Option<usize>) -> Vec<(Bytes, usize)> {
        let mut keys = Vec::new();
        for (link, request) in self.world.sent() {
            let (group, Request::Write(batch) | Request::Read(batch)) = (link % GROUPS, &request);
            for burst in batch.bursts() {
                let commands = burst.commands().filter_map(|(_, command)| Command::parse(command).ok());
                keys.extend(commands.map(|command| (Bytes::copy_from_slice(command.key()), group)));
            }
            if silent != Some(group) {
                let mut frames = Frames::default();
                self.stores[group].answer(&request, &mut frames);
                self.world.wire.extend(frames.take().map(|frame| (link, frame)));
            }
        }
        self.world.deliver();
        std::mem::take(&mut self.world.redirects)
            .into_iter()
            .for_each(|(link, _)| self.world.driver.link_up(link));
        self.world.pass(1);
        keys
    }
}

#[test]
fn each_key_goes_to_one_group_also_when_it_is_sent_again() {
    for load in ["closed:8", "open:1000"] {
        let mut it = Divided::open(load);
        let sent =
            BTreeSet::from_iter((0..600).flat_map(|ms| it.turn((100..400).contains(&ms).then_some(1))));
        assert_eq!(sent.len(), 16, "{sent:?}");
        assert_eq!(BTreeSet::from_iter(sent.iter().map(|(_, group)| *group)).len(), GROUPS);
    }
}

#[test]
fn the_silence_of_one_group_is_recorded_while_the_others_answer() {
    let mut it = Divided::open("open:1000");
    let start_ns = it.world.now_ns;
    (0..1000).for_each(|ms| _ = it.turn((100..400).contains(&ms).then_some(1)));
    let (recorder, ..) = it.world.driver.into_results();
    let silence = recorder.longest_silence(start_ns, start_ns + 1000 * MS);
    assert_eq!(silence.group, Some(1));
    assert!((280 * MS..(300 + 2 * TIMEOUT_MS) * MS).contains(&silence.len_ns()), "{silence:?}");
    let share = recorder.busiest_group().unwrap() as f64 / recorder.total().completed as f64;
    assert!((0.33..0.45).contains(&share), "six of 16 keys: {share}");
}

#[test]
fn a_group_for_which_nothing_waits_is_not_silent() {
    let mut it = Divided::open("open:20");
    let start_ns = it.world.now_ns;
    (0..1000).for_each(|_| _ = it.turn(None));
    let (recorder, ..) = it.world.driver.into_results();
    assert_eq!(recorder.longest_silence(start_ns, start_ns + 1000 * MS).group, None);
}

use std::fmt::Debug;
use std::time::Duration;

use proptest::prelude::*;
use qlab_input::{
    ValueError, count, duration, grouped_number, list, name, number, path, rate, share, size, switch,
    written_duration, written_number,
};

fn reads<T: Debug + PartialEq>(reader: fn(&str) -> Result<T, ValueError>, cases: &[(&str, T)]) {
    for (text, value) in cases {
        assert_eq!(reader(text).as_ref(), Ok(value), "{text}");
    }
}

fn refuses<T: Debug>(reader: fn(&str) -> Result<T, ValueError>, cases: &[(&str, &str)]) {
    for (text, reason) in cases {
        let error = reader(text).expect_err(text).to_string();
        assert!(error.starts_with(&format!("{text:?} ")) && error.contains(reason), "{error}");
    }
}

#[test]
fn counts_may_have_suffixes_groups_and_exponents() {
    for text in
        ["20000", "20k", "20K", "20.0k", "0.02M", "20_000", "20,000", "20 000", "20'000", "2e4", " +20000.0 "]
    {
        assert_eq!(count(text), Ok(20_000), "{text}");
    }
    reads(count, &[("0", 0), ("0e999", 0), ("1,000,000", 1_000_000), ("18446744073709551615", u64::MAX)]);
    refuses(
        count,
        &[
            ("20.000", "write 20000 if the point groups thousands, or 20 if it begins a fraction"),
            ("2m", "write M for million"),
            ("2.5", "not a whole number"),
            ("2,5", "with a point as in 2.5"),
            ("2 5", "not a whole number"),
            ("1.000.000", "not a whole number"),
            ("-3", "is negative"),
            ("18446744073709551616", "too large"),
            ("1e99999", "too many digits"),
            ("", "not a whole number"),
            ("ten", "not a whole number"),
            ("4KiB", "not a whole number"),
        ],
    );
}

#[test]
fn sizes_distinguish_powers_of_1000_and_1024() {
    let sizes = [
        ("256 B", 256),
        ("1.20 kB", 1_200),
        ("2k", 2_000),
        ("8KiB", 8_192),
        ("8kib", 8_192),
        ("0.5Mi", 1 << 19),
    ];
    reads(size, &sizes);
    let either = "write kB for powers of 1000, or KiB for powers of 1024";
    refuses(
        size,
        &[("8KB", either), ("8K", either), ("8kb", either), ("2.048 B", "ambiguous"), ("1s", "of bytes")],
    );
}

#[test]
fn shares_rates_and_numbers_may_have_fractions() {
    reads(share, &[("0.95", 0.95), ("95%", 0.95), ("12.791 %", 0.12791), (".5", 0.5), ("1.000", 1.0)]);
    refuses(share, &[("0,5", "as in 0.5"), ("nan", "not a share"), ("half", "not a share")]);
    reads(rate, &[("31.5k", 31_500.0), ("250/s", 250.0), ("0.125", 0.125), ("1.1250", 1.125)]);
    refuses(
        rate,
        &[("1.125", "write 1125 if the point groups thousands, or 1.1250 if"), ("1e999", "too large")],
    );
    reads(number, &[("1.125", 1.125)]);
}

#[test]
fn durations_are_exact() {
    let (ms, us) = (Duration::from_millis, Duration::from_micros);
    reads(
        duration,
        &[("0.1s", ms(100)), ("2.41 ms", us(2_410)), ("2m5s", ms(125_000)), ("1H 1 min", ms(3_660_000))],
    );
    reads(duration, &[("250µs", us(250)), ("250μs", us(250)), ("250us", us(250)), ("0", ms(0))]);
    refuses(
        duration,
        &[
            ("5", "needs a unit"),
            ("1m30", "needs a unit"),
            ("1s1m", "not a time"),
            ("1s/1s", "not a time"),
            ("1,5s", "as in 1.5"),
            ("1,500s", "write 1500 or 1.500"),
            ("0.1ns", "fraction of a nanosecond"),
            ("99999999999m", "too long"),
        ],
    );
    assert_eq!([ms(90_000), ms(1_500), us(7), ms(0)].map(written_duration), ["90s", "1500ms", "7us", "0s"]);
}

#[test]
fn names_differ_only_by_their_letters_and_digits() {
    let system = |text| name(text, ["paxos", "multi-paxos"], |name| *name);
    assert_eq!(["Multi_Paxos", " MULTIPAXOS", "multi paxos"].map(system), [Some("multi-paxos"); 3]);
    assert_eq!(["multi", ""].map(system), [None; 2]);
    reads(switch, &[("True", true), ("off", false)]);
}

#[test]
fn a_list_that_is_likely_one_number_is_refused() {
    for (text, number) in [
        ("32,768", "32768"),
        ("2,000", "2000"),
        ("open:5,000/constant", "5000"),
        ("8,4,096", "4096"),
        ("1k,65,536", "65536"),
    ] {
        let error = list(text).expect_err(text).to_string();
        assert!(
            error.contains(&format!("is ambiguous: write {number} if the comma groups thousands")),
            "{error}"
        );
    }
    assert_eq!(list("32, 768"), Ok(vec!["32", "768"]));
    assert_eq!((list("64,512"), grouped_number("64,512")), (Ok(vec!["64", "512"]), Some("64512".into())));
    assert_eq!(["3,5,7", "64,1024", "0,100"].map(grouped_number), [None, None, None]);
    assert!(list("a,,b").is_err() && list("a,").is_err());
}

#[test]
fn only_a_leading_tilde_is_the_home_folder() {
    assert_eq!(path("~/runs"), Ok(std::env::home_dir().unwrap().join("runs")));
    for same in ["a/~/b", "./~", "~notes"] {
        assert_eq!(path(same), Ok(same.into()));
    }
}

proptest! {
    #[test]
    fn written_values_are_read_back(ns in any::<u64>(), thousandths in 0..100_000_000_u32) {
        let (time, per_s) = (Duration::from_nanos(ns), f64::from(thousandths) / 1000.0);
        prop_assert_eq!(duration(&written_duration(time)), Ok(time));
        prop_assert_eq!(duration(&format!("{time:?}")), Ok(time));
        prop_assert_eq!(rate(&written_number(per_s)), Ok(per_s));
        prop_assert_eq!(count(&ns.to_string()), Ok(ns));
    }

    #[test]
    fn no_text_makes_a_reader_panic(text in "[0-9.,_ eE+kKMiBµms%/-]{0,24}") {
        let _ = (count(&text), size(&text), share(&text), rate(&text), duration(&text), list(&text));
    }
}

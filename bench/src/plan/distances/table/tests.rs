use super::*;

/// The milliseconds between two sites for a run that uses them.
fn ms(text: &str, site: &str, other: &str) -> Result<u128, String> {
    let distances = Distances::parse("m.csv", text)?;
    distances.check_site(site).and(distances.check_site(other))?;
    distances.check_pair("m.csv", site, other).map(|()| distances.round_trip(site, other).as_millis())
}

#[test]
fn the_usual_forms_of_tables_give_the_same_matrix() {
    let expected = Distances::parse("m.toml", "new-york = { oslo = 90.5 }");
    for text in [
        ",New York,Oslo\nNew York,0,90.5\nOslo,90.5,0\n",
        "sep=;\r\nfrom/to;New York;Oslo;\r\nOslo;90,5;-;\r\nNew York;;;\r\n;;;\r\n",
        "\"New York\",\"Oslo\"\n\"New York\",NA,\"90,5\"\n",
        "# pings\n\tnew_york\toslo\nnew_york\t0.3\t90 ms\noslo\t91ms\t0.2\n",
        "Pings (n=9); July,,\nYear,2026\n\nFrom,New York,Oslo,Remarks\n,ms,ms\nNew York,,90.5,new cable\nOslo,0,0,,ask\nFrom,New York,Oslo\nBy us,,\n",
        "Site,Provider,New York,Oslo\nNew York,one,0,90\nOslo,two,91,0\n",
        "Pings\n| ms | New York | Oslo |\n|---|---|---|\n| **Oslo** | 90.5 | |\n",
        "     new-york  oslo\nnew-york  0  90.5\n",
        "from,to,rtt_ms\nNew York,Oslo,90,by day\nOslo,New York,91\n",
        "new.york new.york 0ms\nnew.york  oslo 90500 us\n",
        "new-york.oslo = 90.5",
        "Oslo,From,New York\n90.5,New York,0\n0,Oslo,90.5\n",
        "Provider,Oslo,New York,Site\none,90,0,New York\ntwo,0,91,Oslo\n",
        "rtt,to,from\n90.5,Oslo,New York\n",
        "note,from,rtt,to\nby day,New York,90,Oslo\nat night,Oslo,91,New York\n",
        "US and Europe,New York,Oslo\nNew York,0,90.5\n",
        "rtt_us,New York,Oslo\nNew York,,90500us\n",
    ] {
        assert_eq!(Distances::parse("m.csv", text), expected, "{text}");
    }
    assert_eq!(ms(",1,2,3\n1,0,2,3\n2,2,0,1", "2", "3"), Ok(1));
}

#[test]
fn only_a_pair_that_is_used_needs_a_valid_time() {
    let text = "From,a,b,c,d\na,,210,far,\nb,212,,305,5000\nc,288,303,,330\ne,230,,120,";
    assert_eq!([ms(text, "a", "b"), ms(text, "d", "c"), ms(text, "c", "e")], [Ok(211), Ok(330), Ok(120)]);
    for (site, other, start) in [
        ("a", "d", "m.csv: the time from a to d is missing"),
        ("c", "a", "m.csv:2: a to c: "),
        ("b", "d", "m.csv:3: b to d: the time must be 0 to 1000 ms"),
    ] {
        assert!(ms(text, site, other).unwrap_err().starts_with(start), "{start}");
    }
}

#[test]
fn each_matrix_of_a_file_has_its_own_heading() {
    let (regions, zones) =
        ("ms,Oslo,Lima\nOslo,,211\nLima,211,\n", "ms,Z1,Z2,Z3\nZ1,,2,3\nZ2,2,,4\nZ3,3,4,\n");
    for text in [[regions, zones].join("\n"), [zones, regions].concat(), [regions, ",Z2,Z3\nZ1,2,3"].concat()]
    {
        assert_eq!([ms(&text, "oslo", "lima"), ms(&text, "z1", "z3")], [Ok(211), Ok(3)], "{text}");
        assert!(ms(&text, "z1", "lima").unwrap_err().contains("is missing"), "{text}");
    }
}

#[test]
fn zeros_that_fill_gaps_are_no_times() {
    let text = ",a,b,c,new\na,0,0,600,0\nb,0,0,9,0\nc,0,0,0,0";
    assert_eq!([ms(text, "a", "b"), ms(text, "a", "c"), ms(text, "b", "c")], [Ok(0), Ok(600), Ok(9)]);
    assert!(ms(text, "a", "new").unwrap_err().contains("new has only zeros"));
}

#[test]
fn a_site_is_chosen_by_its_whole_name_or_by_a_part_that_only_it_has() {
    let text = ",Europe (Zürich) eu-2,Europe (Łódź),N. Virginia\nN. Virginia,98,105,\nEurope (Zu\u{308}rich) eu-2,2,20,100";
    for name in ["europe-zurich-eu-2", "zurich", "eu-2"] {
        assert_eq!([ms(text, name, "n-virginia"), ms(text, name, "lodz")], [Ok(99), Ok(20)], "{name}");
    }
    assert!(ms(text, "europe", "lodz").unwrap_err().starts_with("unknown site"));
}

#[test]
fn errors_name_the_file_and_the_line() {
    for (text, start) in [
        (",a", "m.csv: no line names the sites"),
        ("a,0,1\nb,1,0", "m.csv: no line names the sites"),
        (",a,A\na,0,1", "m.csv:1: a has two columns"),
        (",a,b\na,0,1\na,0,1", "m.csv:3: a has two rows"),
        (",a,b\na,0,1,5", "m.csv:2: the heading has no site for the time 5"),
        (",a,b\na,0,-1", "m.csv:2: a to b: the time must be 0 to 1000 ms"),
        (",a,b\na,0,20\nb,200,0", "m.csv:3: a to b: it is 200 ms, but 20 ms in line 2"),
        (",a,b,c,d\na,0,1,2,3\nb,0,4,5\nc,0,6", "m.csv:3: each line is shorter"),
        ("1,2,30\n1,3,40\n2,3,50", "m.csv:1: names of sites cannot be told from times"),
        ("from,to,min,max\na,b,1,2", "m.csv:2: the pair has several numbers"),
        ("from,to,RTT (s)\na,b,0.1", "m.csv:1: \"RTT (s)\" is not in milliseconds"),
        ("from,to,latencyUs\na,b,800", "m.csv:1: \"latencyUs\" is not in milliseconds"),
        ("from,to,one_way_ms\na,b,8", "m.csv:1: \"one_way_ms\" has times for one way"),
        ("RTT_US,a,b\na,0,800", "m.csv:1: \"RTT_US\" is not in milliseconds"),
        ("One-way delay,a,b\na,0,8", "m.csv:1: \"One-way delay\" has times for one way"),
        (",a,b\n,us,us\na,0,800", "m.csv:2: \"us\" is not in milliseconds"),
        ("# Pings in µs\n,a,b\na,0,800", "m.csv:1: \"# Pings in µs\" is not in milliseconds"),
        ("rtt,a,b\na,0,8\njitter,a,b\na,0,1", "m.csv:4: a has two rows"),
    ] {
        let error = ms(text, "a", "b").expect_err(text);
        assert!(error.starts_with(start), "{text}: {error}");
    }
}

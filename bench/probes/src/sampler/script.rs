//! Reads what `perf script` prints: for each sample a line with its thread, a line for each frame from the innermost, and an empty line.

use std::collections::BTreeMap;

use anyhow::Context;

use super::Stack;
use super::components::{Frame, component};

pub(super) const FIELDS: &str = "comm,pid,tid,ip,sym,dso";
const UNKNOWN: &str = "[unknown]";

pub(super) fn stacks(printed: &str, period_ns: u64) -> anyhow::Result<BTreeMap<u32, Vec<Stack>>> {
    let mut all = BTreeMap::<u32, BTreeMap<String, Stack>>::new();
    for sample in printed.split("\n\n").map(str::trim).filter(|sample| !sample.is_empty()) {
        let mut lines = sample.lines();
        let head = lines.next().unwrap_or_default();
        let (process, thread) = thread(head).with_context(|| format!("perf script has printed {head:?}"))?;
        let frames = Vec::from_iter(lines.filter_map(frame));
        let mut folded = thread.to_owned();
        for Frame { function, file, is_kernel } in frames.iter().rev() {
            folded += ";";
            folded += &function.clone().unwrap_or_else(|| format!("[{file}]")).replace(';', ",");
            folded += if *is_kernel { "_[k]" } else { "" };
        }
        let new =
            |folded: &String| Stack { folded: folded.clone(), component: component(&frames), time_ns: 0 };
        all.entry(process).or_default().entry(folded).or_insert_with_key(new).time_ns += period_ns;
    }
    Ok(all.into_iter().map(|(process, stacks)| (process, stacks.into_values().collect())).collect())
}

/// Reads `NAME PID/TID`. The first thread of a replica has the name of its process, which changes with its role.
fn thread(line: &str) -> Option<(u32, &str)> {
    let (name, ids) = line.trim().rsplit_once(' ')?;
    let (process, thread) = ids.split_once('/')?;
    Some((process.parse().ok()?, if process == thread { "loop" } else { name.trim() }))
}

/// Reads `ADDRESS SYMBOL (PATH)`. `None` where the unwinding has ended.
fn frame(line: &str) -> Option<Frame> {
    let (address, rest) = line.trim().split_once(' ')?;
    let (symbol, path) = rest.strip_suffix(')')?.split_once(" (")?;
    let address = u64::from_str_radix(address, 16).ok().filter(|address| *address != u64::MAX)?;
    // Without the right to read its symbols, only the address shows the kernel.
    let is_kernel = address >> 63 == 1;
    (is_kernel || path != UNKNOWN).then(|| Frame {
        function: (symbol != UNKNOWN).then(|| format!("{:#}", rustc_demangle::demangle(symbol))),
        file: path.rsplit('/').next().unwrap_or_default().trim_matches(['[', ']']).to_owned(),
        is_kernel,
    })
}

#[cfg(test)]
mod tests {
    use qlab_report::format::profile::Component;

    use super::*;

    #[test]
    fn equal_stacks_are_added_and_folded_from_the_outermost_function() {
        let sample = |head: &str, address: &str| {
            format!(
                "{head} \n\tffffffff8200d282 __x64_sys_sendmsg ([kernel.kallsyms])\n\t  {address} [unknown] (/lib/libc.so.6)\n\
                 \t  30dd068 _ZN9quinn_udp3imp4send17hf2fc847c39da94cbE (/my (old) build/qlab)\n\
                 \tffffffffffffffff [unknown] ([unknown])\n\n"
            )
        };
        let printed =
            sample("leader-0 7/7", "a") + &sample("follower-0  7/7", "b") + &sample("journal 8/9", "a");
        let stack = |thread, time_ns| Stack {
            folded: format!("{thread};quinn_udp::imp::send;[libc.so.6];__x64_sys_sendmsg_[k]"),
            component: Component::Kernel,
            time_ns,
        };
        let expected = [(7, vec![stack("loop", 10)]), (8, vec![stack("journal", 5)])];
        assert_eq!(stacks(&printed, 5).unwrap(), expected.into());
        assert!(stacks("something else\n\n", 5).is_err());
    }
}

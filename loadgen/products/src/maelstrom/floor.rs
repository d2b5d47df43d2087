//! A node that keeps its keys and its set in memory, and sends nothing but answers.

use std::collections::{BTreeSet, HashMap};
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};

use serde::Deserialize;

#[derive(Deserialize)]
struct Message<'a> {
    src: &'a str,
    dest: &'a str,
    #[serde(borrow)]
    body: Body<'a>,
}

#[derive(Deserialize)]
struct Body<'a> {
    r#type: &'a str,
    msg_id: u64,
    key: Option<u64>,
    from: Option<u64>,
    #[serde(default, alias = "to", alias = "element")]
    value: u64,
}

/// Answers the requests of `lin-kv` and `g-set` until the input ends.
pub fn serve(input: &mut dyn Read, output: &mut dyn Write) -> io::Result<()> {
    let (mut input, mut output) =
        (BufReader::with_capacity(64 << 10, input), BufWriter::with_capacity(64 << 10, output));
    let (mut keys, mut set, mut line) = (HashMap::new(), BTreeSet::new(), String::new());
    while input.read_line(&mut line)? > 0 {
        let Message { src, dest, body } = serde_json::from_str(&line)?;
        let (kind, id) = (body.r#type, body.msg_id);
        write!(output, r#"{{"src":"{dest}","dest":"{src}","body":{{"in_reply_to":{id},"#)?;
        match (kind, body.key, body.key.and_then(|key| keys.get(&key))) {
            ("read", None, _) => {
                write!(output, r#""type":"read_ok","value":{}"#, serde_json::to_string(&set)?)
            }
            ("read", _, Some(value)) => write!(output, r#""type":"read_ok","value":{value}"#),
            ("read" | "cas", _, None) => write!(output, r#""type":"error","code":20"#),
            ("cas", _, value) if value != body.from.as_ref() => write!(output, r#""type":"error","code":22"#),
            (_, key, _) => {
                keys.extend(key.map(|key| (key, body.value)));
                set.extend((kind == "add").then_some(body.value));
                write!(output, r#""type":"{kind}_ok""#)
            }
        }?;
        output.write_all(b"}}\n")?;
        line.clear();
        if input.buffer().is_empty() {
            output.flush()?;
        }
    }
    Ok(())
}

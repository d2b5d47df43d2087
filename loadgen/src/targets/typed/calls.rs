//! Commands as calls of a client, and their results as the answers of a replica.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures_util::stream::{FuturesUnordered, StreamExt};
use qlab_kernel::client::AnswerBuilder;
use qlab_kernel::{Burst, Command, Index, Outcome, Refusal, Request, Sequence, SessionId};
use qlab_machines::kv;
use qlab_products::client::{Client, Failure, Outcomes, Pending, Read};
use tokio::task::coop::unconstrained;

use super::Errors;

/// Most bytes of the values in one put of several: below the default limits of the products for a request.
const PUT_BYTES_MAX: usize = 1 << 20;
/// A status that fits no write. The driver concludes that the outcome is unknown.
const UNKNOWN: u8 = kv::FOUND;

/// The outstanding calls of one connection. Dropping them ends the calls.
pub(super) struct Calls {
    client: Arc<dyn Client>,
    errors: Errors,
    running: FuturesUnordered<Call>,
    /// The puts of a client that pipelines them, oldest first. They end in this order.
    pipelines: VecDeque<(Vec<Commands>, Outcomes)>,
    frame: AnswerBuilder,
}

struct Call {
    commands: Commands,
    result: Awaited,
}

/// The commands that a call carries: one, or several puts with consecutive numbers.
#[derive(Clone, Copy)]
struct Commands {
    session: SessionId,
    first: Sequence,
    count: u32,
}

impl Commands {
    fn follows(self, other: Self) -> bool {
        (self.session, self.first.0) == (other.session, other.first.0 + u64::from(other.count))
    }
}

/// Puts that share a call, and succeed or fail each by itself.
struct Pipeline<'a> {
    commands: Vec<Commands>,
    pairs: Vec<(&'a [u8], &'a [u8])>,
}

impl Pipeline<'_> {
    fn with_capacity(puts: usize) -> Self {
        Self { commands: Vec::with_capacity(puts), pairs: Vec::with_capacity(puts) }
    }
}

enum Awaited {
    Get(Pending<Option<Bytes>>),
    Put(Pending<()>),
    Cas(Pending<bool>),
    /// The status is known without a call.
    Nothing(u8),
}

enum Answer {
    Read(Result<Option<Bytes>, Failure>),
    Write(Result<u8, Failure>),
}

impl Future for Call {
    type Output = (Commands, Answer);

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let swapped = |is_swapped| if is_swapped { kv::SWAPPED } else { kv::MISMATCH };
        let answer = match &mut self.result {
            Awaited::Get(call) => Answer::Read(ready!(call.as_mut().poll(context))),
            Awaited::Put(call) => Answer::Write(ready!(call.as_mut().poll(context)).map(|()| kv::STORED)),
            Awaited::Cas(call) => Answer::Write(ready!(call.as_mut().poll(context)).map(swapped)),
            Awaited::Nothing(status) => Answer::Write(Ok(*status)),
        };
        Poll::Ready((self.commands, answer))
    }
}

impl Calls {
    pub(super) fn new(client: Arc<dyn Client>, errors: Errors) -> Self {
        Self {
            client,
            errors,
            running: FuturesUnordered::new(),
            pipelines: VecDeque::new(),
            frame: AnswerBuilder::new(),
        }
    }

    /// Begins the calls for requests that have come together.
    pub(super) fn start(&mut self, requests: &[Request], read: Read) {
        let mut pipeline = self.client.pipelines().then(|| Pipeline::with_capacity(requests.len()));
        for Request::Write(batch) | Request::Read(batch) in requests {
            batch.bursts().for_each(|burst| self.start_burst(&burst, read, &mut pipeline));
        }
        if let Some(Pipeline { commands, pairs }) = pipeline.filter(|it| !it.pairs.is_empty()) {
            self.pipelines.push_back((commands, self.client.clone().put_each(&pairs)));
        }
    }

    fn start_burst<'a>(&mut self, burst: &Burst<'a>, read: Read, pipeline: &mut Option<Pipeline<'a>>) {
        let call = |first, count, result| Call {
            commands: Commands { session: burst.session, first, count },
            result,
        };
        if burst.opens_session() {
            // Sessions exist in the driver only.
            self.running.push(call(Sequence::ZERO, 1, Awaited::Nothing(Outcome::OPENED)));
        }
        let mut commands = burst.commands().map(|(number, bytes)| (number, Command::parse(bytes))).peekable();
        let mut pairs = Vec::new();
        while let Some((number, command)) = commands.next() {
            if let (Some(pipeline), Ok(Command::Put { key, value })) = (&mut *pipeline, &command) {
                pipeline.commands.push(Commands { session: burst.session, first: number, count: 1 });
                pipeline.pairs.push((key, value));
                continue;
            }
            let client = self.client.clone();
            self.running.push(match command {
                Ok(Command::Get { key }) => call(number, 1, Awaited::Get(client.get(key, read))),
                Ok(Command::Put { key, value }) if client.puts_max() == 1 => {
                    call(number, 1, Awaited::Put(client.put(&[(key, value)])))
                }
                Ok(Command::Put { key, value }) => {
                    pairs.clear();
                    pairs.push((key, value));
                    let mut bytes = value.len();
                    while let Some((_, Ok(Command::Put { key, value }))) = commands.peek()
                        && pairs.len() < client.puts_max()
                        && bytes + value.len() <= PUT_BYTES_MAX
                        && pairs.iter().all(|(other, _)| other != key)
                    {
                        bytes += value.len();
                        pairs.push((key, value));
                        commands.next();
                    }
                    call(number, pairs.len() as u32, Awaited::Put(client.put(&pairs)))
                }
                Ok(Command::CompareAndSet { key, expected, value }) => {
                    call(number, 1, Awaited::Cas(client.cas(key, expected, value)))
                }
                _ => call(number, 1, Awaited::Nothing(Outcome::MALFORMED)),
            });
        }
    }

    /// Waits for a call to end, and returns a frame with the answers of all that have. Cancel safe. It must be called again after a start.
    pub(super) async fn answers(&mut self) -> Bytes {
        // With a budget, calls that are ready would be polled in vain. There is an end to them.
        unconstrained(poll_fn(|context| {
            while let Poll::Ready(Some((commands, answer))) = self.running.poll_next_unpin(context) {
                self.answer(commands, answer);
            }
            while let Some((commands, outcomes)) = self.pipelines.front_mut()
                && let Poll::Ready(outcomes) = outcomes.as_mut().poll(context)
            {
                let commands = std::mem::take(commands);
                self.answer_pipeline(commands.into_iter().zip(outcomes));
                self.pipelines.pop_front();
            }
            if self.frame.is_empty() { Poll::Pending } else { Poll::Ready(self.frame.finish()) }
        }))
        .await
    }

    /// Puts with consecutive numbers that have succeeded share an answer.
    fn answer_pipeline(&mut self, outcomes: impl Iterator<Item = (Commands, Result<(), Failure>)>) {
        let mut outcomes = outcomes.peekable();
        while let Some((mut run, outcome)) = outcomes.next() {
            while outcome.is_ok()
                && outcomes.next_if(|(next, outcome)| outcome.is_ok() && next.follows(run)).is_some()
            {
                run.count += 1;
            }
            self.answer(run, Answer::Write(outcome.map(|()| kv::STORED)));
        }
    }

    fn answer(&mut self, Commands { session, first, count }: Commands, answer: Answer) {
        if let Answer::Read(Err(failure)) | Answer::Write(Err(failure)) = &answer
            && !matches!(failure, Failure::Busy(_))
        {
            self.errors.note_answer(failure.to_string());
        }
        let mut found = |status, value: &[u8]| {
            self.frame.begin_values(session, first, Index::ZERO);
            self.frame.push_value(status, value);
        };
        let status = match answer {
            Answer::Read(Ok(Some(value))) => return found(kv::FOUND, &value),
            Answer::Read(Ok(None)) => return found(kv::ABSENT, &[]),
            Answer::Read(Err(Failure::Refused(_))) => return found(Outcome::MALFORMED, &[]),
            Answer::Write(Ok(status)) => status,
            Answer::Write(Err(Failure::Refused(_))) => Outcome::MALFORMED,
            Answer::Write(Err(Failure::Unknown(_))) => UNKNOWN,
            // The driver sends it again after a pause.
            Answer::Read(Err(_)) | Answer::Write(Err(Failure::Busy(_))) => {
                return self.frame.refuse_numbers(session, first, count, Refusal::Busy);
            }
        };
        self.frame.begin_written(session, first, Index::ZERO);
        (0..count).for_each(|_| self.frame.push_outcome(Outcome::of(status)));
    }
}

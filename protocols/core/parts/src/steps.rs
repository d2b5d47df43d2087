//! Messages that carry steps about many keys.

use std::fmt::Debug;

use qlab_kernel::wire::encoded_len;
use qlab_kernel::{Lane, Reader, Sink, Wire, WireError};

/// One protocol step: a request or an answer about a key or a range of keys.
pub trait Step: Wire + Clone + Debug {
    /// Upper bound of the encoded size, in bytes.
    fn bytes_max(&self) -> usize;

    /// Whether the step can be large, as steps with values are. A message with such a step takes the bulk lane, where it does not
    /// delay messages of small steps.
    fn is_bulk(&self) -> bool;

    /// The name under which simulations and diagrams show the step.
    fn kind(&self) -> &'static str {
        self.kind_name()
    }
}

/// Maximum number of steps in one message.
pub const STEPS_MAX: usize = 1 << 14;

/// A message between replicas. The receiver processes the steps in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Steps<S> {
    /// 1 to `STEPS_MAX` steps.
    pub steps: Vec<S>,
}

impl<S: Step> qlab_kernel::Message for Steps<S> {
    fn lane(&self) -> Lane {
        if self.steps.iter().any(Step::is_bulk) { Lane::Bulk } else { Lane::Control }
    }

    fn visit_parts(&self, visit: &mut dyn FnMut(&'static str, usize)) {
        for step in &self.steps {
            visit(step.kind(), encoded_len(step));
        }
    }
}

impl<S: Step> Wire for Steps<S> {
    fn encode(&self, sink: &mut impl Sink) {
        u32::try_from(self.steps.len()).expect("within STEPS_MAX").encode(sink);
        self.steps.iter().for_each(|step| step.encode(sink));
    }

    fn decode(reader: &mut Reader) -> Result<Self, WireError> {
        let count = reader.u32()? as usize;
        if count == 0 || count > STEPS_MAX {
            return Err(WireError::Invalid { what: "steps in a message", value: count as u64 });
        }
        // The sender's count is not trusted: the capacity is limited by the bytes that are left, at 9 bytes a step (type and round).
        let mut steps = Vec::with_capacity(count.min(reader.left() / 9));
        for _ in 0..count {
            steps.push(S::decode(reader)?);
        }
        Ok(Self { steps })
    }
}

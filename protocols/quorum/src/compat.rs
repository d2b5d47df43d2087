//! Paths of earlier releases, below `dynamo::envelope`.

pub use qlab_causality::context::{ClientContext, Reading, Update, put_update};

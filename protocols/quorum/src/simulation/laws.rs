//! The invariants across replicas: A1 … A6 of ABD, and V1 … V7 of Dynamo.

pub mod abd;
mod clients;
pub mod dynamo;

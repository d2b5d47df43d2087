//! Stops a build for a system other than Linux, with one sentence.
//!
//! The crates that need Linux depend on this one on all other systems. So the build ends here, before each missing system call causes an
//! error of its own.

#[cfg(not(target_os = "linux"))]
compile_error!("quorumlab runs on Linux only: build it there, or in a virtual machine such as WSL 2");

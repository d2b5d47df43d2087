//! Servers that the tests start with the products' own programs, on loopback.

use std::fs;
use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::{End, program, qlab, shell, temp_dir, wait_until};

pub(super) const JAVA: &str =
    "java -Xmx256m -XX:TieredStopAtLevel=1 -XX:-UsePerfData -cp /usr/share/java/zookeeper.jar";
pub(super) const PASSWORD: &str = "hidden-4711";
pub(super) const TLS: &str = "--cacert ca.pem --cert own.pem --key own.key";
const LOAD: &str = "--workload f --keys 50 --load open:200 --warmup 200ms";
/// Makes an authority, a certificate from it for servers and clients, and a second authority.
const CERTIFICATES: &str = "new='openssl req -x509 -days 2 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256'
    for name in ca other; do $new -subj /CN=$name -keyout $name.key -out $name.pem; done
    $new -subj /CN=tester -keyout own.key -out own.pem -CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE \
        -addext subjectAltName=IP:127.0.0.1
    cat own.key own.pem > both.pem";

/// Servers with their files.
pub(super) struct Servers {
    pub(super) dir: TempDir,
    processes: Vec<Child>,
}

impl Servers {
    pub(super) fn new() -> Self {
        let servers = Self { dir: temp_dir(), processes: Vec::new() };
        servers.sh(CERTIFICATES).unwrap();
        servers
    }

    pub(super) fn start(&mut self, command: &str) {
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("exec {command}")]).current_dir(self.dir.path());
        self.processes.push(shell.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap());
    }

    /// What a script prints, or its errors if it fails.
    pub(super) fn sh(&self, script: &str) -> Result<String, String> {
        let ended = shell(self.dir.path(), script).end();
        if ended.code == Some(0) { Ok(ended.stdout) } else { Err(ended.stderr) }
    }

    pub(super) fn qlab(&self, flags: &str) -> Command {
        let mut command = qlab(&format!("run {flags} {LOAD} --json"), Path::new("out"));
        command.current_dir(self.dir.path()).env("QLAB_PASSWORD", PASSWORD);
        command
    }

    /// The program with exactly these arguments, and without a password.
    pub(super) fn plain(&self, arguments: &str) -> Command {
        let mut command = program(arguments);
        command.current_dir(self.dir.path());
        command
    }

    /// Starts the members of an etcd cluster with further flags, and returns their addresses for clients.
    pub(super) fn etcd<const N: usize>(&mut self, flags: &str) -> [SocketAddr; N] {
        let addresses = [(); N].map(|()| free_addresses::<2>());
        let name = |peer: &SocketAddr| format!("m{}", peer.port());
        let cluster = addresses.map(|[_, peer]| format!("{}=http://{peer}", name(&peer))).join(",");
        for [client, peer] in addresses {
            self.start(&format!(
                "{} --initial-cluster {cluster} {flags}",
                etcd_member(&name(&peer), client, peer)
            ));
        }
        for [client, _] in addresses {
            wait_until("etcd", || self.sh(&format!("etcdctl --endpoints {client} endpoint health")).is_ok());
        }
        addresses.map(|[client, _]| client)
    }

    /// Starts Valkey with further flags. Returns its address, and the command of its client.
    pub(super) fn valkey(&mut self, flags: &str) -> (SocketAddr, String) {
        let [address] = free_addresses();
        let port = address.port();
        self.sh(&format!("mkdir {port}")).unwrap();
        self.start(&format!("valkey-server --bind 127.0.0.1 --port {port} --dir {port} --save '' {flags}"));
        let cli = format!("valkey-cli -e -p {port}");
        wait_until("Valkey", || self.sh(&format!("{cli} ping")).is_ok());
        (address, cli)
    }

    /// Starts ZooKeeper with further lines of configuration. Returns its address.
    pub(super) fn zookeeper(&mut self, lines: &str) -> SocketAddr {
        let [address] = free_addresses();
        let port = address.port();
        let config = format!(
            "dataDir=./{port}\nclientPort={port}\nclientPortAddress=127.0.0.1\nadmin.enableServer=false\n{lines}\n"
        );
        fs::write(self.dir.path().join(format!("{port}.cfg")), config).unwrap();
        self.start(&format!("{JAVA} org.apache.zookeeper.server.ZooKeeperServerMain ./{port}.cfg"));
        wait_until("ZooKeeper", || four_letters(address, "srvr").contains("Mode"));
        address
    }

    /// Waits until a script that lists keys shows those of a load.
    pub(super) fn await_load(&self, listing: &str) {
        wait_until("the keys of the load", || self.sh(listing).unwrap().contains("00000007"));
    }

    /// Expects that the cluster is measured and judged, and that `listing` prints the same afterwards, also after Ctrl-C.
    pub(super) fn expect_untouched(&self, flags: &str, verdict: &str, listing: &str) {
        let before = self.sh(listing).unwrap();
        let output = self
            .qlab(&format!("{flags} --measure 1s"))
            .end()
            .exits(0)
            .says("only under keys that begin with");
        let cell = output.row();
        assert!(cell["verdict"] == verdict && cell["judged_ops"].as_u64() > Some(200), "{cell}");
        assert_eq!(self.sh(listing).unwrap(), before);

        let child = self.qlab(&format!("{flags} --measure 100s")).spawn().unwrap();
        self.await_load(listing);
        kill_process(Pid::from_child(&child), Signal::TERM).unwrap();
        let interrupted = child.end();
        assert_eq!((interrupted.code, self.sh(listing).unwrap()), (Some(1), before));

        let printed = [output.stdout, output.stderr, interrupted.stdout, interrupted.stderr].concat();
        assert!(!printed.contains(PASSWORD));
        assert_eq!(self.sh(&format!("grep -rl {PASSWORD} out")), Err(String::new()));
    }

    pub(super) fn expect_refusals(&self, common: &str, cases: &[(&str, &str)]) {
        fs::write(self.dir.path().join("wrong"), "another\n").unwrap();
        for (flags, reason) in cases {
            self.qlab(&format!("{common} {flags}")).end().fails().says(reason).never_says(PASSWORD);
        }
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        for process in &mut self.processes {
            process.kill().unwrap();
            process.wait().unwrap();
        }
    }
}

pub(super) fn free_addresses<const N: usize>() -> [SocketAddr; N] {
    [(); N].map(|()| TcpListener::bind("127.0.0.1:0").unwrap()).each_ref().map(|it| it.local_addr().unwrap())
}

/// The command of a member of etcd, without its cluster.
pub(super) fn etcd_member(name: &str, client: SocketAddr, peer: SocketAddr) -> String {
    format!(
        "etcd --name {name} --listen-peer-urls http://{peer} --initial-advertise-peer-urls http://{peer} \
         --listen-client-urls http://{client} --advertise-client-urls http://{client}"
    )
}

/// ZooKeeper's answer to a command of four letters; empty if there is none.
pub(super) fn four_letters(address: SocketAddr, command: &str) -> String {
    let mut answer = String::new();
    let _ = TcpStream::connect(address).and_then(|mut stream| {
        stream.set_read_timeout(Some(std::time::Duration::from_secs(2)))?;
        stream.write_all(command.as_bytes())?;
        stream.read_to_string(&mut answer)
    });
    answer
}

/// Forwards connections to a server, and returns its own address. It replaces a word in what clients send by one of the same length.
pub(super) fn proxy(server: SocketAddr, [word, replacement]: [&'static str; 2]) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let forward = move |mut from: TcpStream, mut to: TcpStream, replaces: bool| {
        let mut buffer = vec![0; 1 << 16];
        while let Ok(len @ 1..) = from.read(&mut buffer) {
            // The words that the tests replace are in short requests.
            let found = buffer[..len.min(256)]
                .windows(word.len())
                .position(|bytes| replaces && bytes == word.as_bytes());
            found
                .into_iter()
                .for_each(|at| buffer[at..][..word.len()].copy_from_slice(replacement.as_bytes()));
            if to.write_all(&buffer[..len]).is_err() {
                break;
            }
        }
        let _ = to.shutdown(Shutdown::Both);
    };
    std::thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let Ok(server) = TcpStream::connect(server) else { return };
            for (from, to, replaces) in [(&client, &server, true), (&server, &client, false)] {
                let (from, to) = (from.try_clone().unwrap(), to.try_clone().unwrap());
                to.set_nodelay(true).unwrap();
                std::thread::spawn(move || forward(from, to, replaces));
            }
        }
    });
    address
}

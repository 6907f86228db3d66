//! Helpers that stall a control plane: suspended processes, and a caller that uses all of its concurrent request
//! slots.

use std::process::Command;

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use crate::{
    support::transports::{Plane, WORKSPACE},
    world::World,
};

/// A suspended control plane process. It resumes when this value is dropped.
pub struct Stopped {
    pid: i32,
}

impl Stopped {
    pub fn the(world: &World, name: &str) -> Self {
        let pid = world.pid_of(name);
        signal("-STOP", pid);
        Self { pid }
    }
}

impl Drop for Stopped {
    fn drop(&mut self) {
        signal("-CONT", self.pid);
    }
}

fn signal(signal: &str, pid: i32) {
    let sent = Command::new("kill")
        .args([signal, &pid.to_string()])
        .status();
    assert!(sent.unwrap().success(), "{signal} to {pid}");
}

/// One principal's requests to the read model that have been admitted, but whose bodies have not been sent yet.
pub struct OneTooMany {
    streams: Vec<TcpStream>,
}

impl OneTooMany {
    /// Opens one request for each of `places` slots.
    pub async fn of(plane: &Plane, who: &str, places: usize) -> Self {
        let address = plane.world.file("run/projector.address");
        let token = &plane.person(WORKSPACE, who).token;
        let head = format!(
            "POST /v1/execution.list HTTP/1.1\r\nhost: test\r\nauthorization: Bearer {token}\r\n\
             content-type: application/json\r\ncontent-length: 2\r\nexpect: 100-continue\r\n\r\n"
        );
        let mut streams = Vec::new();
        for _ in 0..places {
            let mut stream = TcpStream::connect(address.trim()).await.unwrap();
            stream.write_all(head.as_bytes()).await.unwrap();
            // The service requests the body only after it has admitted the caller.
            let mut answer = [0; 25];
            stream.read_exact(&mut answer).await.unwrap();
            assert_eq!(&answer, b"HTTP/1.1 100 Continue\r\n\r\n");
            streams.push(stream);
        }
        Self { streams }
    }

    /// Completes every request, which frees its slot. Returns false if the service had stopped waiting for a body.
    pub async fn release(self) -> bool {
        let mut were_held = true;
        for mut stream in self.streams {
            let mut answer = [0; 15];
            were_held &= stream.write_all(b"{}").await.is_ok()
                && stream.read_exact(&mut answer).await.is_ok()
                && &answer == b"HTTP/1.1 200 OK";
        }
        were_held
    }
}

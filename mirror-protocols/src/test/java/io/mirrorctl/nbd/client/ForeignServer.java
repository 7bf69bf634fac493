package io.mirrorctl.nbd.client;

import io.mirrorctl.core.FreePorts;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.nbd.NbdUri;
import java.io.Closeable;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.SocketAddress;
import java.net.UnixDomainSocketAddress;
import java.nio.channels.SocketChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.TimeUnit;
import org.awaitility.Awaitility;

/** A third-party NBD server that runs as a process on this machine. */
final class ForeignServer implements Closeable {
  private final List<String> command;
  private final SocketAddress address;
  private final NbdUri uri;
  private final Path log;
  private Process process;

  private ForeignServer(List<String> command, SocketAddress address, String uri, Path log)
      throws IOException {
    this.command = command;
    this.address = address;
    this.uri = NbdUri.parse(uri);
    this.log = log;
    start();
  }

  /** Starts nbdkit on a Unix socket in the directory. */
  static ForeignServer nbdkit(Path dir, String... arguments) throws IOException {
    Path socket = dir.resolve("nbdkit.sock");
    var command = new ArrayList<>(List.of("nbdkit", "-f", "-U", socket.toString()));
    command.addAll(List.of(arguments));
    return new ForeignServer(
        command,
        UnixDomainSocketAddress.of(socket),
        "nbd+unix:///?socket=" + socket,
        dir.resolve("nbdkit.log"));
  }

  /** Starts nbdkit with TLS on a TCP port of this machine. */
  static ForeignServer nbdkitOverTls(Path dir, Path certificates, String... arguments)
      throws IOException {
    int port = FreePorts.next();
    var command =
        new ArrayList<>(
            List.of(
                "nbdkit",
                "-f",
                "-i",
                "127.0.0.1",
                "-p",
                Integer.toString(port),
                "--tls=require",
                "--tls-certificates=" + certificates));
    command.addAll(List.of(arguments));
    return new ForeignServer(
        command,
        new InetSocketAddress(InetAddress.getLoopbackAddress(), port),
        "nbds://localhost:" + port + "/",
        dir.resolve("nbdkit.log"));
  }

  /** Starts qemu-nbd on a TCP port of this machine. The last argument is the file to export. */
  static ForeignServer qemuNbd(Path dir, String scheme, String... arguments) throws IOException {
    int port = FreePorts.next();
    var command =
        new ArrayList<>(
            List.of(
                "qemu-nbd",
                "--persistent",
                "--format=raw",
                "--shared=16",
                "--bind=127.0.0.1",
                "--port=" + port,
                "--export-name=disk 1"));
    command.addAll(List.of(arguments));
    return new ForeignServer(
        command,
        new InetSocketAddress(InetAddress.getLoopbackAddress(), port),
        scheme + "://localhost:" + port + "/disk%201",
        dir.resolve("qemu-nbd.log"));
  }

  /** Starts qemu-storage-daemon, which exports a file on a Unix socket in the directory. */
  static ForeignServer storageDaemon(Path dir, Path file) throws IOException {
    Path socket = dir.resolve("qsd.sock");
    return new ForeignServer(
        List.of(
            "qemu-storage-daemon",
            "--blockdev",
            "driver=file,node-name=disk,discard=unmap,filename=" + file,
            "--nbd-server",
            "addr.type=unix,addr.path=" + socket,
            "--export",
            "type=nbd,id=e,node-name=disk,name=disk,writable=on"),
        UnixDomainSocketAddress.of(socket),
        "nbd+unix:///disk?socket=" + socket,
        dir.resolve("qsd.log"));
  }

  NbdUri uri() {
    return uri;
  }

  /** Starts the server, or restarts it after a kill, and waits until it accepts connections. */
  void start() throws IOException {
    if (address instanceof UnixDomainSocketAddress unix) {
      Files.deleteIfExists(unix.getPath());
    }
    try {
      process =
          new ProcessBuilder(command)
              .redirectErrorStream(true)
              .redirectOutput(log.toFile())
              .start();
    } catch (IOException e) {
      throw HostPrerequisites.unmet(e.getMessage());
    }
    Awaitility.await()
        .pollInterval(Duration.ofMillis(5))
        .atMost(TestTimeout.AFTER)
        .until(this::acceptsConnections);
  }

  private boolean acceptsConnections() throws IOException {
    if (!process.isAlive()) {
      throw new IOException(command + " has ended: " + Files.readString(log));
    }
    try (var _ = SocketChannel.open(address)) {
      return true;
    } catch (IOException e) {
      return false;
    }
  }

  /** Kills the server with SIGKILL. */
  void kill() {
    process.destroyForcibly();
    awaitExit();
  }

  /** Sends the signal with the given name to the server. */
  void signal(String name) throws IOException, InterruptedException {
    new ProcessBuilder("sh", "-c", "kill -%s %d".formatted(name, process.pid())).start().waitFor();
  }

  private void awaitExit() {
    try {
      if (!process.waitFor(TestTimeout.SECONDS, TimeUnit.SECONDS)) {
        throw new AssertionError(command + " does not end");
      }
    } catch (InterruptedException e) {
      throw new AssertionError(e);
    }
  }

  @Override
  public void close() {
    kill();
  }
}

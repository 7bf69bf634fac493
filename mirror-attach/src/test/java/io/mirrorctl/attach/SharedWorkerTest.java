package io.mirrorctl.attach;

import static io.mirrorctl.attach.AttachmentStatus.State.RELOAD_FAILED;
import static io.mirrorctl.attach.AttachmentStatus.State.RESTARTING;
import static io.mirrorctl.attach.AttachmentStatus.State.WAITING_FOR_NODE;
import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.attach.worker.AttachWorkerMain;
import io.mirrorctl.attach.worker.NativeFileDescriptor;
import io.mirrorctl.attach.worker.SupervisorWorkerChannel;
import io.mirrorctl.attach.worker.UnixSocket;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.server.TestServer;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Runs real worker processes that serve several devices from a real NBD server. */
@Tag("slow")
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class SharedWorkerTest {
  /** The entry point of the worker processes. */
  static final class Main {
    private Main() {}

    public static void main(String[] args) {
      AttachWorkerMain.run(Path.of(args[0]));
    }
  }

  @TempDir Path directory;
  private final TestServer server = TestServer.start();
  private final List<SocketDevice> devices = new CopyOnWriteArrayList<>();
  private volatile List<String> installed = workerCommand();
  private SharedWorker shared;

  private static List<String> workerCommand() {
    var command = new ArrayList<>(AttachWorkerMain.JAVA_OPTIONS);
    command.addFirst(Path.of(System.getProperty("java.home"), "bin", "java").toString());
    command.addAll(
        List.of(
            "--enable-native-access=ALL-UNNAMED",
            "-XX:TieredStopAtLevel=1",
            "-XX:+UseSerialGC",
            "-cp",
            System.getProperty("java.class.path"),
            Main.class.getName()));
    return command;
  }

  @BeforeEach
  void createSharedWorker() {
    shared = new SharedWorker(directory.resolve("ctl"), () -> installed, Env.system());
  }

  @AfterEach
  void stop() {
    devices.forEach(SocketDevice::close);
    shared.close();
    server.close();
  }

  private SocketDevice create(String name) throws IOException {
    var device = new SocketDevice(name, server);
    devices.add(device);
    return device;
  }

  private SocketDevice attach(String name) throws IOException {
    SocketDevice device = create(name);
    server.with(name, device.disk);
    device.supervise(shared).start(device.descriptors, () -> {});
    return device;
  }

  private void detach(SocketDevice device) throws IOException {
    assertThat(device.supervisor.detach()).isTrue();
    assertThat(device.disk.unflushedSectors()).isZero();
    device.supervisor.close();
    device.awaitEnd();
  }

  private ProcessHandle worker() {
    return ProcessHandle.of(shared.current().join().pid()).orElseThrow();
  }

  private void killWorker() {
    ProcessHandle victim = worker();
    victim.destroyForcibly();
    victim.onExit().join();
  }

  @Test
  void aStalledDeviceDelaysNoOther() throws IOException {
    SocketDevice stalled = create("stalled");
    stalled.supervise(shared).start(stalled.descriptors, () -> {});
    stalled.startWrite(1);
    stalled.awaitState(WAITING_FOR_NODE, "");
    SocketDevice abandoned = create("abandoned");
    abandoned.supervise(shared).start(abandoned.descriptors, () -> {});

    SocketDevice healthy = attach("healthy");
    healthy.write(1);
    abandoned.supervisor.close();
    abandoned.awaitEnd();
    killWorker();
    healthy.write(2);
    ProcessHandle old = worker();
    assertThat(shared.reload()).isEmpty();
    assertThat(old.isAlive()).isFalse();
    healthy.write(3);
    detach(healthy);

    server.with("stalled", stalled.disk);
    stalled.awaitReply();
    stalled.assertWritten(1);
    ProcessHandle last = worker();
    detach(stalled);
    assertThat(last.isAlive()).as("a worker without devices runs").isFalse();
  }

  @Test
  void anAbortedDeviceFailsWithoutWaitingForAHungWorker() throws Exception {
    SocketDevice aborted = attach("aborted");
    SocketDevice healthy = attach("healthy");
    ProcessHandle worker = worker();
    signal("STOP", worker);
    CompletableFuture<Void> closed;
    try {
      closed = CompletableFuture.runAsync(aborted.supervisor::close, Env.system().io());
      aborted.awaitEnd();
    } finally {
      signal("CONT", worker);
    }
    closed.join();

    healthy.write(1);
    assertThat(worker()).as("the worker that the watchdog would have killed").isEqualTo(worker);
  }

  private static void signal(String name, ProcessHandle process) throws Exception {
    int _ = new ProcessBuilder("sh", "-c", "kill -" + name + " " + process.pid()).start().waitFor();
  }

  @Test
  void anExceptionRestartsOnlyItsOwnDeviceFromTheLog() throws IOException {
    SocketDevice failing = attach("failing");
    SocketDevice healthy = attach("healthy");
    ProcessHandle worker = worker();
    failing.write(1);

    failing.startWrite(2, 0x21212121);
    failing.awaitState(RESTARTING, "corrupt");
    healthy.write(1);
    try (var log = new RandomAccessFile(failing.log.path().toFile(), "rw")) {
      byte[] start = new byte[8192];
      log.readFully(start);
      log.seek(new String(start, ISO_8859_1).indexOf("!!!!"));
      log.writeInt(NbdProtocolConstants.REQUEST_MAGIC);
    }
    failing.awaitReply();
    detach(failing);

    failing.assertWritten(2);
    assertThat(worker()).isEqualTo(worker);
    assertThat(healthy.states).noneMatch(snapshot -> snapshot.state() == RESTARTING);
  }

  @Test
  void anAdoptedDeviceIsServedOnlyAfterThePreviousWorkerHasEnded() throws IOException {
    SocketDevice device = attach("vol");
    device.write(1);
    try (var restarted =
        new SharedWorker(directory.resolve("other"), () -> installed, Env.system())) {
      device.supervise(restarted).adopt(device.descriptors);
      device.awaitState(RESTARTING, "has not exited");
      device.write(2);

      shared.close();

      device.write(3);
      detach(device);
    }
  }

  @Test
  void aLeftoverWorkerIsKilledButAnotherProcessWithItsIdIsNot() throws Exception {
    var record = new WorkerProcessRecord(directory.resolve("record"));
    Process leftover = new ProcessBuilder("cat").start();
    Process unrelated = new ProcessBuilder("cat").start();
    try {
      Files.writeString(record.file(), unrelated.pid() + "@0");
      record.replaceWith(leftover.pid());
      record.replaceWith(unrelated.pid());
    } finally {
      leftover.getOutputStream().close();
      unrelated.getOutputStream().close();
    }

    assertThat(leftover.waitFor()).isEqualTo(128 + 9);
    assertThat(unrelated.waitFor()).isZero();
  }

  @Test
  void onlyADeviceThatIsBeingServedCanPreventAReload() throws IOException {
    SocketDevice healthy = attach("healthy");
    SocketDevice broken = create("broken");
    Files.writeString(broken.log.path(), "mctllog9", StandardOpenOption.WRITE);
    broken.supervise(shared).adopt(broken.descriptors);
    broken.awaitState(RESTARTING, "unknown layout");
    ProcessHandle old = worker();

    healthy.directories = List.of(Path.of("/"));
    assertThat(shared.reload()).isPresent();
    healthy.awaitState(RELOAD_FAILED, "");
    healthy.write(1);
    assertThat(worker()).isEqualTo(old);

    healthy.directories = List.of();
    assertThat(shared.reload()).isEmpty();
    healthy.write(2);
    assertThat(worker()).isNotEqualTo(old);
  }

  @Test
  void withoutAWorkerANewDeviceFailsButAnAdoptedDeviceWaits() throws IOException {
    installed = List.of("false");
    SocketDevice adopted = create("adopted");
    server.with("adopted", adopted.disk);
    adopted.supervise(shared).adopt(adopted.descriptors);
    adopted.startWrite(1);

    assertThatThrownBy(() -> attach("new")).hasMessageContaining("exited with status 1");
    devices.getLast().awaitEnd();

    installed = workerCommand();
    adopted.awaitReply();
    adopted.assertWritten(1);
  }

  @Test
  void devicesComeAndGoWhileTheWorkerIsReplaced() throws IOException {
    SocketDevice permanent = attach("permanent");
    var done = new AtomicBoolean();
    List<CompletableFuture<Boolean>> users =
        Stream.of("a", "b")
            .map(name ->
                Await.start(
                    Env.system().io(),
                    () -> {
                      for (int i = 0; i == 0 || !done.get(); i++) {
                        try (SocketDevice device = attach(name + i)) {
                          devices.remove(device);
                          device.write(1);
                          detach(device);
                        }
                      }
                      return true;
                    }))
            .toList();
    try {
      killWorker();
      permanent.write(1);
      assertThat(shared.reload()).isEmpty();
      permanent.write(2);
    } finally {
      done.set(true);
    }
    for (CompletableFuture<Boolean> user : users) {
      assertThat(Await.join(user)).isTrue();
    }
  }

  /** Such a supervisor has passed its device on standard input. */
  @Test
  void aSupervisorThatBeginsWithAConfigurationIsRefused() throws Exception {
    assertRefused(installed, SupervisorWorkerChannel.Type.CONFIGURE);
  }

  @Test
  void aSupervisorOfRelease05IsRefused() throws Exception {
    // The script has the name and the arguments by which a supervisor is recognized.
    Path parent = Files.createSymbolicLink(directory.resolve("java"), Path.of("/bin/sh"));
    var command =
        new ArrayList<>(
            List.of(
                parent.toString(),
                "-c",
                "shift; \"$@\"; exit $?",
                "-Dmirrorctl.build=0.5.0",
                "io.mirrorctl.cli.Main"));
    command.addAll(installed);
    assertRefused(command, SupervisorWorkerChannel.Type.SHARE);
  }

  private void assertRefused(List<String> command, SupervisorWorkerChannel.Type first)
      throws Exception {
    Path socket = directory.resolve("raw");
    command.add(socket.toString());
    try (UnixSocket listener = UnixSocket.listen(socket)) {
      Process process = new ProcessBuilder(command).redirectErrorStream(true).start();
      try (var control = new SupervisorWorkerChannel(listener.accept())) {
        control.send(first, "");
        control.send(SupervisorWorkerChannel.Type.PING, "");

        SupervisorWorkerChannel.Message reply = control.receive();

        assertThat(reply.type()).isEqualTo(SupervisorWorkerChannel.Type.UNABLE);
        assertThat(reply.text()).contains("release 0.5 or older", "install release 0.6 again");
        assertThat(process.waitFor()).isOne();
      } finally {
        WorkerProcess.kill(process.toHandle());
      }
    }
  }

  /** The watchdog would otherwise kill the worker of all devices. */
  @Test
  void aWorkerAnswersPingsWhileADeviceWaitsForANode() throws Exception {
    SocketDevice stalled = create("stalled");
    stalled.startWrite(1);
    Path socket = directory.resolve("raw");
    List<NativeFileDescriptor> ends = NativeFileDescriptor.socketPair();
    try (UnixSocket listener = UnixSocket.listen(socket);
        var session = new SupervisorWorkerChannel(new UnixSocket(ends.getFirst()));
        NativeFileDescriptor workerEnd = ends.getLast()) {
      installed.add(socket.toString());
      Process process = new ProcessBuilder(installed).redirectErrorStream(true).start();
      try (var control = new SupervisorWorkerChannel(listener.accept())) {
        var named = stalled.descriptors.byName();
        control.send(SupervisorWorkerChannel.Type.SHARE, "");
        control.send(
            new SupervisorWorkerChannel.Message(
                SupervisorWorkerChannel.Type.ADD,
                "kernel\nlog",
                List.of(workerEnd, named.get("kernel"), named.get("log"))));
        session.send(SupervisorWorkerChannel.Type.CONFIGURE, stalled.config.encode());
        session.send(SupervisorWorkerChannel.Type.SERVE, "0");
        assertThat(List.of(session.receive(), session.receive(), session.receive()))
            .extracting(SupervisorWorkerChannel.Message::type)
            .containsExactly(
                SupervisorWorkerChannel.Type.ALIVE,
                SupervisorWorkerChannel.Type.READY,
                SupervisorWorkerChannel.Type.NO_NODE);

        for (int i = 0; i < 100; i++) {
          control.send(SupervisorWorkerChannel.Type.PING, "");
          assertThat(control.receive().type()).isEqualTo(SupervisorWorkerChannel.Type.ALIVE);
        }
      }
      assertThat(process.waitFor()).as("the exit status without a supervisor").isZero();
    }
  }
}

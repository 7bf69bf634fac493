package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import java.io.IOException;
import java.net.StandardProtocolFamily;
import java.net.UnixDomainSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.Channels;
import java.nio.channels.FileChannel;
import java.nio.channels.ServerSocketChannel;
import java.nio.channels.SocketChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.ArrayList;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests the attach service with two arrays, each on a node of its own. A small program stands in
 * for systemd's restarts and descriptor store; {@code packaging/try-cluster} uses the real systemd.
 */
@Tag("slow")
class AttachServiceIT {
  private static final String MANAGER =
      """
      import fcntl, os, select, signal, socket, sys
      notify, listing, command = sys.argv[1], sys.argv[2], sys.argv[3:]
      s = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
      s.bind(notify)
      store = {}
      def start():
          pid = os.fork()
          if pid == 0:
              for number, fd in enumerate(store.values(), 3):
                  os.dup2(fd, number)
              os.execvpe(command[0], command, dict(os.environ, NOTIFY_SOCKET=notify,
                  LISTEN_PID=str(os.getpid()), LISTEN_FDS=str(len(store)), LISTEN_FDNAMES=':'.join(store)))
          return pid
      pid = start()
      signal.signal(signal.SIGTERM, lambda *_: (os.kill(pid, signal.SIGKILL), sys.exit(1)))
      while True:
          exited, status = os.waitpid(pid, os.WNOHANG)
          while select.select([s], [], [], 0.05)[0]:
              text, fds, _, _ = socket.recv_fds(s, 4096, 1)
              values = dict(line.split('=', 1) for line in text.decode().split('\\n'))
              if 'FDSTORE' in values:
                  store[values['FDNAME']] = fcntl.fcntl(fds[0], fcntl.F_DUPFD_CLOEXEC, 100)
                  os.close(fds[0])
              if 'FDSTOREREMOVE' in values:
                  os.close(store.pop(values['FDNAME']))
              with open(listing + '.new', 'w') as file:
                  file.write(' '.join(store))
              os.rename(listing + '.new', listing)
          if exited and status == 0:
              sys.exit(0)
          if exited:
              pid = start()
      """;

  @TempDir static Path directory;
  private static NodeProcess healthy;
  private static NodeProcess stalling;

  @TempDir Path runtime;
  private Background manager;
  private Path mountPoint;

  @BeforeAll
  static void startNodes() throws IOException {
    HostPrerequisites.requireRoot();
    HostPrerequisites.requirePrograms("losetup", "mkfs.ext4", "python3");
    healthy = serve("a");
    stalling = serve("b");
  }

  private static NodeProcess serve(String name) throws IOException {
    Path own = Files.createDirectory(directory.resolve(name));
    List<Path> disks = TestArrayCreator.create(own, 48 << 20, 2, BitmapKind.INTERNAL, 1 << 20);
    return NodeProcess.startIn(
        own.resolve("state"),
        own.resolve("node.log"),
        "--name=" + name,
        "--socket=" + own.resolve("node.sock"),
        "--nbd=unix:" + own.resolve("nbd.sock"),
        "--assemble=%s=%s,%s".formatted(name, disks.getFirst(), disks.getLast()));
  }

  @AfterAll
  static void stopNodes() {
    try (var _ = healthy;
        var _ = stalling) {
      // Both nodes are stopped, even if one fails.
    }
  }

  @BeforeEach
  void attachBoth() throws IOException {
    mountPoint = runtime.resolve("mnt");
    Files.createDirectory(runtime.resolve("run-attachments"));
    var command =
        new ArrayList<>(
            List.of("python3", "-c", MANAGER, runtime + "/notify", runtime + "/stored"));
    command.addAll(command("attach-service", "run"));
    manager = Background.start(command, runtime.resolve("service.log"));
    attach("a", healthy, "--mkfs", "ext4", "--at", mountPoint).run();
    attach("b", stalling).run();
  }

  @AfterEach
  void detachBoth() {
    stalling.resume();
    for (String array : List.of("a", "b")) {
      if (Files.exists(file(array, "state"))) {
        mirrorctl("detach", array, "--force").runUnchecked();
      }
    }
    manager.close();
  }

  private List<String> command(Object... arguments) {
    var command =
        new ArrayList<>(List.of("env", "MIRRORCTL_RUNTIME_DIRECTORY=" + runtime.resolve("run")));
    command.addAll(Jvm.mirrorctl());
    List.of(arguments).forEach(argument -> command.add(argument.toString()));
    return command;
  }

  private Tool mirrorctl(Object... arguments) {
    return Tool.of(command(arguments));
  }

  private Tool attach(String array, NodeProcess node, Object... more) {
    List<Object> arguments =
        new ArrayList<>(
            List.of("attach", array, "--via", "fuse", "--nbd", node.ready().nbd().getFirst()));
    arguments.addAll(List.of(more));
    return mirrorctl(arguments.toArray());
  }

  private Path file(String array, String name) {
    return runtime.resolve("run/attach").resolve(array).resolve(name);
  }

  private String recorded(String array, String key) throws IOException {
    var state = new Properties();
    try (var reader = Files.newBufferedReader(file(array, "state"))) {
      state.load(reader);
    }
    return state.getProperty(key, "");
  }

  private String supervisor() throws IOException {
    return recorded("a", "service").replaceFirst("@.*", "");
  }

  private void signal(String name, String pid) {
    Tool.of("sh", "-c", "kill -s %s %s".formatted(name, pid)).run();
  }

  private void restartSupervisor(String signal) throws IOException {
    String old = supervisor();
    signal(signal, old);
    manager.await("a new supervisor", () -> !supervisor().equals(old));
  }

  /** Writes a block of the array b that consists of one repeated character. */
  private Tool write(char content, String options) throws IOException {
    Path block = Files.writeString(runtime.resolve("block"), String.valueOf(content).repeat(4096));
    return Tool.of(
        "dd", "if=" + block, "of=" + file("b", "device"), "bs=4096", "oflag=direct", options);
  }

  private CompletableFuture<Tool.Output> startStalledWrite() throws IOException {
    stalling.pause();
    Tool write = write('s', "conv=fsync");
    Path requests =
        Path.of("/sys/block")
            .resolve(file("b", "device").toRealPath().getFileName())
            .resolve("inflight");
    var result = Await.start(Env.system().io(), write::runUnchecked);
    manager.await("the request", () -> Files.readString(requests).matches("(?s).*[1-9].*"));
    return result;
  }

  @Test
  void killingTheSupervisorOnlyPausesIoAndAStalledArrayBlocksNoOther() throws Exception {
    assertThat(recorded("b", "service")).isEqualTo(recorded("a", "service")).isNotEmpty();
    assertThat(recorded("a", "process")).as("what earlier releases signal").isEqualTo("0@0");
    var stalled = startStalledWrite();

    try (var writer = new VerifyingWriter(mountPoint)) {
      for (String signal : List.of("KILL", "TERM")) {
        writer.awaitProgress();
        restartSupervisor(signal);
      }
      writer.awaitProgress();
      mirrorctl("attach-service", "reload").run();
      writer.awaitProgress();
    }
    mirrorctl("detach", "a").run();
    assertThat(stalled).isNotDone();
    stalling.resume();

    assertThat(stalled).succeedsWithin(TestTimeout.AFTER).returns(0, Tool.Output::status);
    mirrorctl("detach", "b").run();
    manager.await("the exit of the idle service", () -> !manager.isAlive());
    assertThat(runtime.resolve("stored")).isEmptyFile();
    assertThat(manager.log()).doesNotContain("inherited sockets");
  }

  @Tag("nightly")
  @Test
  void anAttachWaitsForACancelledOneToReleaseTheArray() throws Exception {
    mirrorctl("detach", "b").run();
    Path silent = runtime.resolve("silent");
    Path log = runtime.resolve("second.log");
    List<String> second =
        command("attach", "b", "--via", "fuse", "--nbd", stalling.ready().nbd().getFirst());
    try (var listener = ServerSocketChannel.open(StandardProtocolFamily.UNIX)) {
      listener.bind(UnixDomainSocketAddress.of(silent));
      var connection = Await.start(Env.system().io(), listener::accept);
      try (var cancelled =
          Background.start(
              command("attach", "b", "--via", "fuse", "--nbd", "unix:" + silent, "--wait"),
              runtime.resolve("cancelled.log"))) {
        cancelled.await("the attempt to connect", connection::isDone);
      }

      try (var attach = Background.start(second, log)) {
        try (var _ = connection.join()) {
          manager.await("a note or the result", () -> attach.log().contains("b: "));
        }
        manager.await("the exit of the command", () -> !attach.isAlive());
        assertThat(attach.terminate()).as(attach.log()).isZero();
      }
    }
    write('c', "conv=fsync").run();
  }

  /** A sync of the whole host would wait for the other array. */
  @Tag("nightly")
  @Test
  void aStalledArrayDoesNotDelayTheWritebackOfAMountInAContainer() throws Exception {
    Tool.of("umount", mountPoint).run();
    Path marker = runtime.resolve("mounted");
    var container =
        new ArrayList<>(
            Mounts.shellInNewNamespace(
                "mount \"$0\" \"$1\" && echo cached-marker >\"$1/file\" && touch \"$2\""
                    + " && exec sleep 1000"));
    container.addAll(List.of(file("a", "device") + "", mountPoint + "", marker + ""));
    try (var mount = Background.start(container, runtime.resolve("container.log"));
        var cached = FileChannel.open(file("b", "device"), StandardOpenOption.WRITE)) {
      mount.await("the mount", () -> Files.exists(marker));
      stalling.pause();
      try (var request = SocketChannel.open(UnixDomainSocketAddress.of(file("a", "sync")))) {
        cached.write(ByteBuffer.allocate(4096));

        Channels.newInputStream(request).readAllBytes();

        assertThat(Files.readString(runtime.resolve("service.log"))).doesNotContain("has stalled");
        Tool.of("grep", "-rq", "--devices=skip", "cached-marker", directory.resolve("a")).run();
      } finally {
        stalling.resume();
      }
    }
  }

  @Test
  void aForcedDetachAbortsOnlyItsOwnDevice() throws Exception {
    String before = supervisor();
    String client = recorded("b", "client");
    var stalled = startStalledWrite();

    mirrorctl("detach", "b", "--force").run();

    assertThat(stalled).succeedsWithin(TestTimeout.AFTER).returns(1, Tool.Output::status);
    assertThat(file("b", "state")).doesNotExist();
    manager.await(
        "the removal from the store",
        () -> !Files.readString(runtime.resolve("stored")).contains(client));
    Tool.of("dd", "if=/dev/zero", "of=" + mountPoint + "/file", "count=1", "conv=fsync").run();
    assertThat(supervisor()).isEqualTo(before);
  }

  @Tag("nightly")
  @Test
  void aForcedDetachDoesNotNeedTheSupervisor() throws Exception {
    var stalled = startStalledWrite();
    signal("STOP", supervisor());

    mirrorctl("detach", "b", "--force").run();

    assertThat(stalled).succeedsWithin(TestTimeout.AFTER).returns(1, Tool.Output::status);
    stalling.resume();
    restartSupervisor("KILL");
    attach("b", stalling).run();
    write('n', "conv=fsync").run();
  }

  /** The device is gone at that point, and only the stored log has the last write. */
  @Tag("nightly")
  @Test
  void theNextSupervisorCompletesTheFinalFlushOfADetach() throws Exception {
    write('f', "conv=notrunc").run();
    stalling.pause();
    var detach = Await.start(Env.system().io(), () -> mirrorctl("attach-service", "stop").run());
    manager.await("the removal of the device", () -> recorded("b", "device").isEmpty());

    signal("KILL", recorded("b", "service").replaceFirst("@.*", ""));
    stalling.resume();

    assertThat(detach).succeedsWithin(TestTimeout.AFTER);
    assertThat(file("b", "state")).doesNotExist();
  }

  @Tag("nightly")
  @Test
  void aDeviceThatAnotherProgramDisconnectsFailsAlone() throws Exception {
    String before = supervisor();

    Tool.of("umount", "--force", file("b", "disk")).runUnchecked();

    manager.await("the dead attachment", () -> recorded("b", "service").isEmpty());
    mirrorctl("detach", "b").run();
    attach("b", stalling).run();
    assertThat(supervisor()).isEqualTo(before);
  }
}

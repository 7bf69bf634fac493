package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.attach.worker.AttachWorkerMain;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Properties;
import org.jspecify.annotations.Nullable;

/** A host with its own name and runtime directory, which attaches the array {@code m}. */
final class AttachingHost implements AutoCloseable {
  final String name;
  private final Path directory;

  /** The nodes, in the order in which this host tries them. */
  private final List<NodeProcess> nodes;

  private final List<Background> processes = new ArrayList<>();
  private @Nullable FileDevice device;

  AttachingHost(String name, Path parent, List<NodeProcess> nodes) throws IOException {
    this.name = name;
    this.directory = Files.createDirectories(parent.resolve(name));
    this.nodes = nodes;
  }

  private List<String> command(Object... arguments) {
    var command =
        new ArrayList<>(
            List.of(
                "unshare",
                "--uts",
                "sh",
                "-c",
                "hostname \"$0\" && exec env \"$@\"",
                name,
                "MIRRORCTL_RUNTIME_DIRECTORY=" + directory.resolve("run"),
                "MIRRORCTL_SOCKET=" + nodes.getFirst().ready().socket()));
    command.addAll(Jvm.mirrorctl());
    List.of(arguments).forEach(argument -> command.add(argument.toString()));
    return command;
  }

  Tool mirrorctl(Object... arguments) {
    return Tool.of(command(arguments));
  }

  /** Returns the command that attaches the array. */
  List<String> attachCommand(Object... options) {
    List<Object> arguments = new ArrayList<>(List.of("attach", "m", "--via", "fuse"));
    nodes.forEach(node -> arguments.add("--nbd=" + node.ready().nbd().getFirst()));
    arguments.addAll(List.of(options));
    return command(arguments.toArray());
  }

  private Background start(List<String> command) {
    Background process = Background.start(command, directory.resolve("log"));
    processes.add(process);
    return process;
  }

  /** Attaches the array as shared, with a supervisor of its own. */
  void attach(String ioTimeout) {
    Background supervisor =
        start(attachCommand("--shared", "--io-timeout", ioTimeout, "--foreground"));
    supervisor.await("the device", () -> supervisor.log().contains("ready name="));
  }

  /** Attaches the array as shared, through the attach service. */
  void attachThroughService(String ioTimeout) throws IOException {
    Files.createDirectory(directory.resolve("run-attachments"));
    Background attach = start(attachCommand("--shared", "--io-timeout", ioTimeout));
    while (attach.isAlive()) { // The service exits if the command is slow to start.
      Background service = start(command("attach-service", "run"));
      ClusterNodes.eventually("an exit", () -> !attach.isAlive() || !service.isAlive());
    }
    assertThat(recorded("service")).as(attach.log()).isNotEmpty();
  }

  Path path() {
    return directory.resolve("run/attach/m/device");
  }

  /** Returns the device, which is open for direct I/O. */
  synchronized FileDevice device() throws IOException {
    if (device == null) {
      device = FileDevice.open(path(), new DeviceAccess.Exclusive());
      assertThat(device.direct()).isTrue();
    }
    return device;
  }

  /** Returns a value of the attachment's state file. */
  String recorded(String key) throws IOException {
    var state = new Properties();
    try (var reader = Files.newBufferedReader(path().resolveSibling("state"))) {
      state.load(reader);
    }
    return state.getProperty(key, "");
  }

  /** Returns the node that this host has used most recently. */
  NodeProcess node() throws IOException {
    String address = recorded("node");
    return nodes.stream()
        .filter(node -> node.ready().nbd().contains(address))
        .findFirst()
        .orElseThrow();
  }

  /** Waits for a worker process, and sends it a signal. Returns its ID. */
  long signalWorker(String signal) {
    long[] pid = new long[1];
    ClusterNodes.eventually(
        "a worker",
        () -> {
          pid[0] = findWorker().orElseThrow().pid();
          return signal(pid[0], signal);
        });
    return pid[0];
  }

  static boolean signal(long pid, String signal) {
    return Tool.of("sh", "-c", "kill -s %s %d".formatted(signal, pid)).runUnchecked().status() == 0;
  }

  private Optional<ProcessHandle> findWorker() {
    return processes.stream()
        .flatMap(process -> ProcessHandle.of(process.pid()).stream())
        .flatMap(ProcessHandle::children)
        .filter(child ->
            Tool.of("cat", "/proc/%d/cmdline".formatted(child.pid()))
                .runUnchecked()
                .out()
                .contains(AttachWorkerMain.COMMAND))
        .findFirst();
  }

  synchronized void closeDevice() throws IOException {
    device().close();
    device = null;
  }

  @Override
  public void close() throws IOException {
    try (var _ = device) {
      if (Files.exists(path().resolveSibling("state"))) {
        mirrorctl("detach", "m", "--force").runUnchecked();
      }
    } finally {
      processes.forEach(Background::close);
    }
  }
}

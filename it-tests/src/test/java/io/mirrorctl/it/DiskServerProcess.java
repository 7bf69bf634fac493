package io.mirrorctl.it;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;

/** A {@code mirrorctl serve-disk} process. It is ready to serve as soon as this object exists. */
final class DiskServerProcess implements AutoCloseable {
  private final Path disk;
  private final Path log;
  private final List<String> command;
  private Background process;
  private String ready;

  private DiskServerProcess(Path disk, Path log, List<String> command) {
    this.disk = disk;
    this.log = log;
    this.command = command;
    start();
  }

  /** Serves the file on a Unix socket next to it, or at the address that the options specify. */
  static DiskServerProcess start(Path disk, Object... options) {
    return startWith(Jvm.mirrorctl(), disk, options);
  }

  /** Serves the file like {@link #start}, but with another program, such as an earlier release. */
  static DiskServerProcess startWith(List<String> program, Path disk, Object... options) {
    Path log = disk.resolveSibling(disk.getFileName() + ".log");
    var command = new ArrayList<>(program);
    command.addAll(List.of("serve-disk", disk.toString()));
    if (options.length == 0) {
      command.addAll(List.of("--nbd", "unix:" + disk + ".sock"));
    }
    Stream.of(options).map(Object::toString).forEach(command::add);
    return new DiskServerProcess(disk, log, command);
  }

  private void start() {
    long seen = readyLines().count();
    process = Background.start(command, log);
    process.await("ready line", () -> readyLines().count() > seen);
    ready = readyLines().reduce((_, last) -> last).orElseThrow();
  }

  private Stream<String> readyLines() {
    return Files.exists(log)
        ? log().lines().filter(line -> line.startsWith("ready "))
        : Stream.empty();
  }

  String log() {
    try {
      return Files.readString(log);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  Path disk() {
    return disk;
  }

  /** Returns a field of the server's ready line. */
  String field(String key) {
    return Stream.of(ready.split(" ", -1))
        .filter(field -> field.startsWith(key + "="))
        .findFirst()
        .orElseThrow()
        .substring(key.length() + 1);
  }

  /** Returns the URL at which nodes access the disk. */
  String url() {
    return "nbd+unix:///%s?socket=%s.sock".formatted(disk.getFileName(), disk);
  }

  /**
   * Returns the incarnation up to which the node is fenced, and the cluster to which the fence
   * applies.
   */
  Optional<String> fenced(int node) throws IOException {
    Path state = Path.of(field("state"));
    if (!Files.exists(state)) {
      return Optional.empty();
    }
    return Files.readAllLines(state).stream()
        .map(line -> line.split(" ", -1))
        .filter(words -> words.length == 4 && words[2].equals(Integer.toString(node)))
        .map(words -> words[1] + " " + words[3])
        .findFirst();
  }

  /** Kills the server with SIGKILL. */
  void kill() {
    process.kill();
  }

  /** Sends SIGSTOP. */
  void pause() {
    process.pause();
  }

  /** Sends SIGCONT. */
  void resume() {
    process.resume();
  }

  /** Starts the server again with the same command. */
  void restart() {
    start();
  }

  /** Sends SIGTERM and returns the exit status. */
  int terminate() {
    return process.terminate();
  }

  @Override
  public void close() {
    process.close();
  }
}

package io.mirrorctl.it;

import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/**
 * A node that runs the classes under test in a separate process. The node is ready by the time this
 * object has been created.
 */
public final class NodeProcess implements AutoCloseable {
  private static final String READY = "ready ";

  private final List<String> command;
  private final Path log;
  private Background process;
  private Ready ready;

  private NodeProcess(List<String> command, Path log) {
    this.command = command;
    this.log = log;
    start();
  }

  /**
   * Starts {@code mirrorctl node} and waits for its ready line.
   *
   * @param log the file for the node's output; must not exist yet
   * @param arguments the arguments after {@code node}
   */
  public static NodeProcess start(Path log, Object... arguments) {
    return new NodeProcess(nodeCommand(arguments), log);
  }

  /** Starts a node that stores its targets in its own state directory. */
  static NodeProcess startIn(Path state, Path log, Object... arguments) {
    return startWith("XDG_STATE_HOME=" + state, log, arguments);
  }

  /**
   * Starts a node with an additional environment variable.
   *
   * @param variable {@code NAME=VALUE}
   */
  static NodeProcess startWith(String variable, Path log, Object... arguments) {
    var command = new ArrayList<>(List.of("env", variable));
    command.addAll(nodeCommand(arguments));
    return new NodeProcess(command, log);
  }

  private static List<String> nodeCommand(Object... arguments) {
    var command = new ArrayList<>(Jvm.mirrorctl());
    command.add("node");
    Arrays.stream(arguments).map(Object::toString).forEach(command::add);
    return command;
  }

  /** Starts another program that prints a ready line. */
  static NodeProcess ofCommand(Path log, List<String> command) {
    return new NodeProcess(command, log);
  }

  private void start() {
    int seen = process == null ? 0 : readyLines().size();
    process = Background.start(command, log);
    process.await("ready line", () -> readyLines().size() > seen);
    ready = Ready.parse(readyLines().getLast());
  }

  private List<String> readyLines() {
    // A line without a newline is still being written.
    String text = log();
    return text.substring(0, text.lastIndexOf('\n') + 1)
        .lines()
        .filter(line -> line.startsWith(READY))
        .toList();
  }

  /** Returns the ready line that the node printed when it began to serve. */
  public Ready ready() {
    return ready;
  }

  /** Returns all output of the node, across all its restarts. */
  public String log() {
    return process.log();
  }

  /** Makes the node, if it is running, print a thread dump to its log. */
  void dumpThreads() {
    process.dumpThreads();
  }

  public boolean isAlive() {
    return process.isAlive();
  }

  public long pid() {
    return process.pid();
  }

  /** Sends SIGKILL and waits until the process has exited. */
  public void kill() {
    process.kill();
  }

  /** Sends SIGTERM, so that the node drains and leaves, and returns its exit status. */
  public int terminate() {
    return process.terminate();
  }

  /** Sends SIGSTOP. */
  public void pause() {
    process.pause();
  }

  /** Sends SIGCONT. */
  public void resume() {
    process.resume();
  }

  /** Runs the same command again after the node has exited, and waits for its ready line. */
  public void restart() {
    if (process.isAlive()) {
      throw new IllegalStateException("the node still runs");
    }
    start();
  }

  @Override
  public void close() {
    process.close();
  }

  /**
   * The ready line.
   *
   * @param name the node's name
   * @param socket the control socket
   * @param nbd addresses of the NBD server, {@code host:port} or {@code unix:PATH}
   * @param fields all the keys of the line
   */
  public record Ready(String name, Path socket, List<String> nbd, Map<String, String> fields) {

    static Ready parse(String line) {
      var fields = new HashMap<String, String>();
      for (String field : line.substring(READY.length()).split(" ", -1)) {
        int equals = field.indexOf('=');
        if (equals < 1) {
          throw new AssertionError("no key in \"%s\" of the ready line: %s".formatted(field, line));
        }
        fields.put(field.substring(0, equals), field.substring(equals + 1));
      }
      for (String key : List.of("name", "socket", "nbd")) {
        if (!fields.containsKey(key)) {
          throw new AssertionError("the ready line has no %s: %s".formatted(key, line));
        }
      }
      return new Ready(
          fields.get("name"),
          Path.of(fields.get("socket")),
          fields.get("nbd").isEmpty() ? List.of() : List.of(fields.get("nbd").split(",", -1)),
          Map.copyOf(fields));
    }

    /** Returns the NBD URI of an export at the node's first address. */
    public String uri(String export) {
      String address = nbd.getFirst();
      return address.startsWith("unix:")
          ? "nbd+unix:///%s?socket=%s".formatted(export, address.substring("unix:".length()))
          : "nbd://%s/%s".formatted(address, export);
    }
  }
}

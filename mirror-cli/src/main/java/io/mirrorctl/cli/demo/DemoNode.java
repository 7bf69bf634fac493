package io.mirrorctl.cli.demo;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.daemon.process.OwnJava;
import io.mirrorctl.node.daemon.process.ServerProcess;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;

/** A node as a process of its own. */
final class DemoNode {
  /** So that it starts quickly. */
  private static final List<String> JAVA_OPTIONS =
      List.of("-XX:TieredStopAtLevel=1", OwnJava.SERIAL);

  private static final Duration LONGEST_END = Duration.ofMinutes(5);

  private final String name;
  private final ServerProcess process;
  private final Path socket;
  private final Path nbd;

  private DemoNode(String name, ServerProcess process, Path socket, Path nbd) {
    this.name = name;
    this.process = process;
    this.socket = socket;
    this.nbd = nbd;
  }

  /**
   * Starts a node without arrays.
   *
   * @param scratch directory for its sockets, and what it keeps
   * @param log takes what it says
   * @param options that make it one of a cluster, and what else it is to be
   */
  static DemoNode spawn(String name, Path scratch, Path log, List<String> options)
      throws IOException {
    Path socket = scratch.resolve(name + ".sock");
    Path nbd = scratch.resolve(name + ".nbd");
    var arguments =
        new ArrayList<>(
            List.of("node", "--name", name, "--socket", socket.toString(), "--nbd", "unix:" + nbd));
    arguments.addAll(options);
    Path state = scratch.resolve("state");
    return new DemoNode(name, new ServerProcess(JAVA_OPTIONS, arguments, log, state), socket, nbd);
  }

  /** Waits until it serves. */
  void awaitReady(Env env) throws IOException, InterruptedException {
    process.awaitReady(env);
  }

  String name() {
    return name;
  }

  long pid() {
    return process.pid();
  }

  NodeClient client() {
    return new NodeClient(socket);
  }

  /** Where NBD clients find the array. */
  String uri(String array) {
    return "nbd+unix:///%s?socket=%s".formatted(array, nbd);
  }

  /** SIGKILL; the process is gone when this returns. */
  void kill() {
    process.kill();
  }

  /** SIGTERM; returns the exit status, -1 if it does not end. */
  int terminate() throws InterruptedException {
    return process.terminate(LONGEST_END).orElse(-1);
  }
}

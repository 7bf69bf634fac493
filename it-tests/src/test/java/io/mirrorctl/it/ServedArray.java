package io.mirrorctl.it;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ScrubResult;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.OptionalLong;
import java.util.stream.Stream;

/**
 * A node process that serves one array, {@code v}, with the addresses through which clients reach
 * it.
 */
final class ServedArray implements AutoCloseable {
  static final String NAME = "v";

  private final NodeProcess node;
  private final Path nbd;

  private ServedArray(NodeProcess node, Path nbd) {
    this.node = node;
    this.nbd = nbd;
  }

  /**
   * Starts a node that assembles the array.
   *
   * @param directory the directory for sockets and the log; its path must be short enough for a
   *     socket
   * @param disks the paths or URLs of the members
   * @param options additional arguments for the node
   */
  static ServedArray start(Path directory, List<?> disks, String... options) {
    List<String> arguments = arguments(directory, disks);
    arguments.addAll(List.of(options));
    return new ServedArray(
        NodeProcess.startIn(state(directory), newLog(directory), arguments.toArray()),
        nbd(directory));
  }

  /** Starts a node like {@link #start}, but with another command in place of {@code mirrorctl}. */
  static ServedArray startWith(List<String> program, Path directory, List<?> disks) {
    List<String> command = new ArrayList<>(List.of("env", "XDG_STATE_HOME=" + state(directory)));
    command.addAll(program);
    command.add("node");
    command.addAll(arguments(directory, disks));
    return new ServedArray(NodeProcess.ofCommand(newLog(directory), command), nbd(directory));
  }

  private static List<String> arguments(Path directory, List<?> disks) {
    String members = String.join(",", disks.stream().map(Object::toString).toList());
    return new ArrayList<>(
        List.of(
            "--name=n1",
            "--socket=" + directory.resolve("node.sock"),
            "--nbd=unix:" + nbd(directory),
            "--assemble=" + NAME + "=" + members));
  }

  private static Path nbd(Path directory) {
    return directory.resolve("nbd.sock");
  }

  private static Path state(Path directory) {
    return directory.resolve("state");
  }

  private static Path newLog(Path directory) {
    return Stream.iterate(1, number -> number + 1)
        .map(number -> directory.resolve("node%d.log".formatted(number)))
        .filter(log -> !Files.exists(log))
        .findFirst()
        .orElseThrow();
  }

  NodeProcess node() {
    return node;
  }

  /** Returns the Unix socket of the NBD server. */
  Path nbdSocket() {
    return nbd;
  }

  /** Returns the NBD URI of the array. */
  String uri() {
    return node.ready().uri(NAME);
  }

  RawNbd connect() throws IOException {
    return RawNbd.connect(nbd, NAME);
  }

  /** Sends a request to the node and returns the response. */
  <T> T ask(NodeRequest<T> request) throws IOException, InterruptedException {
    return new NodeClient(node.ready().socket()).call(request);
  }

  ArrayDetail detail() throws IOException, InterruptedException {
    return ask(new NodeRequest.Detail(NAME));
  }

  /** Returns the state of a disk as the node reports it. */
  ArrayDetail.Member member(Object disk) throws IOException, InterruptedException {
    return detail().members().stream()
        .filter(m -> m.path().equals(disk.toString()))
        .findFirst()
        .orElseThrow(() -> new AssertionError("the array has no disk " + disk));
  }

  /** Waits until no data remains to be copied. */
  void awaitIdle() throws IOException, InterruptedException {
    ask(
        new NodeRequest.Wait(
            NAME, NodeRequest.Wait.Until.IDLE, OptionalLong.of(TestTimeout.AFTER.toMillis())));
  }

  /** Compares all members. */
  ScrubResult check() throws IOException, InterruptedException {
    return ask(NodeRequest.Scrub.checking(NAME));
  }

  @Override
  public void close() {
    node.close();
  }
}

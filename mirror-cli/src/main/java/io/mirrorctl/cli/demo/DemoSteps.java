package io.mirrorctl.cli.demo;

import com.google.common.collect.Iterables;
import com.google.errorprone.annotations.FormatMethod;
import com.google.errorprone.annotations.FormatString;
import io.mirrorctl.cli.command.base.SyncProgressDisplay;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.cli.output.TextWrapper;
import io.mirrorctl.cli.soak.LocalTestServers;
import io.mirrorctl.cli.soak.TestArrayMemberFiles;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.answer.ReportedState.OfMember;
import io.mirrorctl.node.answer.TerminalTextEscaper;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.daemon.process.ChildServerProcess;
import java.io.IOException;
import java.io.PrintWriter;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;

/**
 * The steps that the demo scenarios share. The steps set up a mirror and its nodes. Some scenarios
 * kill the first node; no scenario kills the last node.
 */
final class DemoSteps {
  static final List<String> NODES = List.of("n1", "n2");
  static final String ARRAY = "demo";
  private static final String CLUSTER = "demo";
  private static final Duration STOP_TIMEOUT = Duration.ofMinutes(5);
  private static final long MIB = 1 << 20;
  private static final Duration POLL_INTERVAL = Duration.ofMillis(50);
  private static final long TAKEOVER_TIMEOUT_MILLIS = 60_000;

  private final TestArrayMemberFiles disks;
  private final LocalTestServers servers;
  private final Path logs;
  private final Console console;
  private final Env env;
  private final List<DemoNode> nodes = new ArrayList<>();
  private final long startMillis;
  private volatile FutureTask<Long> takeover; // Null until the node is killed.
  private int stepNumber;

  /**
   * A running node of the demo.
   *
   * @param nbd the socket at which the node exports the mirror
   */
  record DemoNode(String name, ChildServerProcess process, NodeClient client, Path nbd) {}

  /**
   * Creates the steps.
   *
   * @param logs the directory for the nodes' logs
   */
  DemoSteps(
      TestArrayMemberFiles disks, LocalTestServers servers, Path logs, Console console, Env env) {
    this.disks = disks;
    this.servers = servers;
    this.logs = logs;
    this.console = console;
    this.env = env;
    this.startMillis = env.millis();
  }

  Env env() {
    return env;
  }

  TestArrayMemberFiles disks() {
    return disks;
  }

  DemoNode first() {
    return nodes.getFirst();
  }

  DemoNode last() {
    return nodes.getLast();
  }

  /** Creates a mirror of twice the given size, so that half of the mirror remains unwritten. */
  void createDisks(long bytes) throws IOException {
    long arrayBytes = 2 * Math.ceilDiv(bytes, MIB) * MIB;
    disks.create(ARRAY, CLUSTER, arrayBytes, env);
    printStep(
        "Two files act as shared disks: %s and %s. They form a %s mirror.",
        disks.files().getFirst(), disks.files().getLast(), ByteSize.format(arrayBytes));
  }

  /** A supplier of the options that a node needs in addition to the common options. */
  @FunctionalInterface
  interface Options {
    List<String> of(String node) throws IOException;
  }

  /**
   * Starts the nodes, which assemble the mirror.
   *
   * @param coherent whether overlapping requests from different nodes are serialized
   */
  void startNodes(Options options, boolean coherent) throws IOException, InterruptedException {
    String zookeeper = servers.startZooKeeper();
    for (String name : NODES) {
      start(name, Iterables.concat(servers.joinOptions(CLUSTER), options.of(name)));
    }
    assemble(coherent);
    printStep(
        "Nodes n1 (process %d) and n2 (process %d) use the mirror concurrently, as two"
            + " hosts would. They coordinate through a ZooKeeper server, which the demo runs"
            + " at %s.",
        nodes.getFirst().process().pid(), nodes.getLast().process().pid(), zookeeper);
  }

  /** Starts one standalone node, which assembles the mirror. */
  DemoNode startStandalone() throws IOException, InterruptedException {
    start(NODES.getFirst(), List.of());
    assemble(false);
    return first();
  }

  private void start(String name, Iterable<String> options) throws IOException {
    ChildServerProcess process = servers.startNode(name, options, log(logs, name));
    nodes.add(
        new DemoNode(
            name, process, new NodeClient(servers.controlSocket(name)), servers.nbdSocket(name)));
  }

  static Path log(Path directory, String node) {
    return directory.resolve(node + ".log");
  }

  private void assemble(boolean coherent) throws IOException, InterruptedException {
    List<String> paths = disks.files().stream().map(Path::toString).toList();
    for (DemoNode node : nodes) {
      node.process().awaitReady(env);
      node.client().call(NodeRequest.Assemble.of(ARRAY, paths).withCoherent(coherent));
    }
  }

  /**
   * Connects to the mirror through a node. If the node stops serving, requests fail without being
   * retried.
   */
  NbdDevice connect(DemoNode node) throws IOException {
    var uri = new NbdUri(false, new Endpoint.Unix(node.nbd()), ARRAY, Optional.empty());
    return NbdDevice.connect(uri, NbdClientConfig.DEFAULT.withRetryLimit(Duration.ZERO), env);
  }

  /** Kills the first node with SIGKILL, and starts timing the takeover in the background. */
  void killFirst() {
    long killed = env.millis();
    first().process().kill();
    takeover = new FutureTask<>(() -> timeTakeover(killed));
    Thread.ofVirtual().start(takeover);
  }

  private long timeTakeover(long killed) throws IOException, InterruptedException {
    while (!hasTakenOver(first(), last())) {
      require(
          env.millis() - killed < TAKEOVER_TIMEOUT_MILLIS,
          "n2 did not take over within %d s after n1 was killed",
          TAKEOVER_TIMEOUT_MILLIS / 1000);
      env.sleep(POLL_INTERVAL);
    }
    return env.millis() - killed;
  }

  /**
   * Waits until the second node has taken over from the first, and returns the time between the
   * kill and the takeover.
   */
  long awaitTakeover() throws IOException, InterruptedException {
    long elapsedMillis;
    try {
      elapsedMillis = takeover.get();
    } catch (ExecutionException e) {
      throw e.getCause() instanceof IOException io ? io : new IOException(e.getCause());
    }
    printStep(
        "n2 took over from n1 %s after the kill. It first waited for n1's lease to"
            + " expire, so that n1 could no longer write (the demo uses a session timeout of"
            + " %d s).",
        seconds(elapsedMillis), LocalTestServers.SESSION_TIMEOUT.toSeconds());
    return elapsedMillis;
  }

  private static boolean hasTakenOver(DemoNode dead, DemoNode survivor)
      throws IOException, InterruptedException {
    return survivor.client().call(new NodeRequest.Detail(ARRAY)).slots().stream()
        .noneMatch(slot -> slot.node().equals(dead.name()));
  }

  /** Keeps the last node from resyncing until {@link #awaitEqualDisks} watches it. */
  void postponeResync() throws IOException, InterruptedException {
    last().client().call(NodeRequest.Sync.pausing(ARRAY));
  }

  /** Waits until the disks are in sync, and verifies that they are identical. */
  void awaitEqualDisks() throws IOException, InterruptedException {
    NodeRequest<ArrayDetail> wait =
        new NodeRequest.Wait(ARRAY, NodeRequest.Wait.Until.IN_SYNC, OptionalLong.empty());
    ArrayDetail array =
        SyncProgressDisplay.follow(
            console.progress(env).withoutDelay(),
            last().client(),
            wait,
            sync -> {
              if (sync.paused()) {
                last().client().call(NodeRequest.Sync.resuming(ARRAY));
              }
            });
    require(
        array.members().stream().allMatch(member -> OfMember.IN_SYNC.matches(member.state())),
        "after the resync, the members are %s",
        array.members());
    TestArrayMemberFiles.Inspection inspection = disks.inspect();
    require(
        inspection.differing().isEmpty(),
        "the disks still differ in chunks %s",
        inspection.differing());
  }

  /**
   * Ends the scenario by stopping the last node and verifying that the disks are identical and
   * their bitmaps are clean.
   */
  void stopAndVerify() throws IOException, InterruptedException {
    int status = last().process().terminate(STOP_TIMEOUT).orElse(-1);
    require(status == 0, "node %s exited with status %d", last().name(), status);
    TestArrayMemberFiles.Inspection inspection = disks.inspect();
    require(
        inspection.differing().isEmpty(), "the disks differ in chunks %s", inspection.differing());
    require(
        inspection.dirty().isEmpty(),
        "chunks %s are still marked dirty after the array was stopped",
        inspection.dirty());
    printStep(
        "The demo stops %s and compares the disks byte by byte. Their data is"
            + " identical, and their bitmaps are clean.",
        last().name());
    print(
        console,
        "All checks passed. The demo took %s.".formatted(seconds(env.millis() - startMillis)));
  }

  static String seconds(long millis) {
    return String.format(Locale.ROOT, "%.1f s", millis / 1000.0);
  }

  /** Prints a numbered description of the step that the demo has just completed. */
  @FormatMethod
  void printStep(@FormatString String text, Object... arguments) {
    stepNumber++;
    print(console, "%2d. ".formatted(stepNumber) + text.formatted(arguments));
  }

  /**
   * Prints a line of the demo's commentary. The line goes to standard output if the output format
   * is human-readable, and to standard error otherwise.
   */
  static void print(Console console, String line) {
    PrintWriter out = console.isHumanReadable() ? console.out() : console.err();
    out.println(TextWrapper.wrap(TerminalTextEscaper.escape(line)));
    out.flush();
  }

  /** Ends the scenario with an exception if a condition does not hold. */
  @FormatMethod
  static void require(boolean holds, @FormatString String text, Object... arguments)
      throws CommandException {
    if (!holds) {
      throw new CommandException(
          ExitCode.FAILED, "the demo failed a check: " + text.formatted(arguments));
    }
  }
}

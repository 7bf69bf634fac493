package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.it.NodePair.Loss;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.node.daemon.ArrayDetail;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.Phaser;
import org.awaitility.Awaitility;

/**
 * One run of a {@link Scenario} on two nodes. Other scenarios may run on the same nodes
 * concurrently.
 */
final class ScenarioRun {

  /** A timeout that only a hung operation reaches, even on a busy machine. */
  private static final Duration TIMEOUT = TestTimeout.AFTER;

  /** The polling interval. It is long because dozens of runs poll concurrently. */
  private static final Duration POLL = Duration.ofMillis(300);

  private static final String SLOW = "100K";
  private static final long REGION_BYTES = 4 << 20;
  private static final long BYTES_PER_WRITER =
      (long) SequenceNumberWriter.BLOCKS * SequenceNumberWriter.BLOCK;
  private static final Duration WRITE_INTERVAL = Duration.ofMillis(50);

  private final Scenario scenario;
  private final String array;
  private final Path directory;
  private final NodePair pair;
  private final Loss loss;
  private final Phaser phases;
  private final List<Client> clients = new ArrayList<>();
  private final List<Client> disconnectedClients = new ArrayList<>();
  private String diskSize = "24M";

  /** The nodes that are using the array. */
  private final Set<NodeProcess> users = new LinkedHashSet<>();

  /** A client that writes through one node for as long as that node runs. */
  private record Client(NodeProcess node, SequenceNumberWriter writer) {}

  /**
   * Creates a run.
   *
   * @param array the name of the array on the nodes
   * @param directory the directory for the disks
   * @param phases advances before and after the node is lost, and before and after it returns
   */
  ScenarioRun(
      Scenario scenario, String array, Path directory, NodePair pair, Loss loss, Phaser phases) {
    this.scenario = scenario;
    this.array = array;
    this.directory = directory;
    this.pair = pair;
    this.loss = loss;
    this.phases = phases;
  }

  /** Runs the scenario. An {@link AssertionError} names the step that failed. */
  void run() {
    String at = "";
    try {
      for (String line : scenario.lines()) {
        at = line;
        step(List.of(line.split(" ", -1)));
      }
      at = "the end";
      recoverAndVerify();
    } catch (IOException | InterruptedException | RuntimeException | AssertionError e) {
      throw new AssertionError(
          "%s, at \"%s\": %s%n%s".formatted(array, at, e.getMessage(), describeState()), e);
    } finally {
      phases.arriveAndDeregister();
      for (Client client : clients) {
        close(client);
      }
    }
  }

  /** Returns the state of the array as the nodes report it, for a failure message. */
  private String describeState() {
    var output = new StringBuilder();
    for (NodeProcess node : users) {
      for (String command : List.of("detail", "why")) {
        try {
          output.append(command(node, List.of(command)));
        } catch (IOException | AssertionError e) {
          output.append(e.getMessage());
        }
      }
    }
    return output.toString();
  }

  private static void close(Client client) {
    try {
      client.writer().close();
    } catch (IOException _) {
      // The client's node is down.
    }
  }

  private void step(List<String> words) throws IOException, InterruptedException {
    List<String> rest = words.subList(1, words.size());
    switch (words.getFirst()) {
      case "disks" -> diskSize = rest.getFirst();
      case "create" -> create(rest);
      case "expect" -> expect(rest);
      case "lose" -> lose();
      case "both" -> {
        command(node("n1"), rest);
        command(node("n2"), rest);
      }
      default -> command(node(words.getFirst()), rest);
    }
  }

  private NodeProcess node(String name) {
    return name.equals(scenario.lost()) ? pair.victim() : pair.survivor();
  }

  private void create(List<String> words) {
    var command = new ArrayList<>(List.of("create", array));
    words.forEach(word -> command.add(disk(word)));
    command.addAll(List.of("--cluster", "c", "--bitmap-chunk", "256K", "--no-checksums"));
    MemberFiles.runInProcess(command);
  }

  /** Returns the path of the disk if the word is a disk name, and creates the disk if necessary. */
  private String disk(String word) {
    if (!word.matches("[a-z]")) {
      return word;
    }
    Path disk = directory.resolve(array + "-" + word);
    if (!disk.toFile().exists()) {
      Tool.of("truncate", "-s", diskSize, disk).run();
    }
    return disk.toString();
  }

  private String command(NodeProcess node, List<String> words) throws IOException {
    var command = new ArrayList<>(List.of(words.getFirst(), array));
    words.stream().skip(1).map(this::disk).forEach(command::add);
    command.addAll(List.of("--socket", node.ready().socket().toString()));
    boolean disconnects = words.contains("--bitmap");
    if (disconnects) {
      clients.forEach(client -> assertThat(client.writer().stop()).isEmpty());
    }
    String output = MemberFiles.runInProcess(command);
    if (words.getFirst().equals("assemble") || disconnects) {
      // Slow the sync down, so that the test can observe what is copied.
      var _ = command(node, List.of("sync", "--max", SLOW));
      users.add(node);
      write(node);
    }
    return output;
  }

  private void write(NodeProcess node) throws IOException {
    long start = (node == pair.victim() ? 0 : REGION_BYTES) + clients.size() * BYTES_PER_WRITER;
    clients.add(
        new Client(
            node,
            SequenceNumberWriter.start(ClusterNodes.connect(node, array), start, WRITE_INTERVAL)));
  }

  private ArrayDetail detail(NodeProcess node) throws IOException, InterruptedException {
    return ClusterNodes.detail(node, array);
  }

  private void eventually(String what, Callable<Boolean> condition) {
    Awaitility.await(what).ignoreExceptions().pollInterval(POLL).atMost(TIMEOUT).until(condition);
  }

  private void expect(List<String> words) {
    eventually(
        String.join(" ", words),
        () -> {
          List<ArrayDetail> seen = new ArrayList<>();
          for (NodeProcess node : users) {
            seen.add(detail(node));
          }
          return switch (words.getFirst()) {
            case "idle" -> seen.stream().allMatch(ScenarioRun::isInSync);
            case "spares" -> {
              long count = Long.parseLong(words.get(1));
              yield seen.stream().allMatch(array -> members(array, "spare").size() == count);
            }
            default ->
                seen.stream()
                    .flatMap(array -> array.sync().stream())
                    .anyMatch(sync -> sync.action().equals(words.getFirst()));
          };
        });
  }

  private static boolean isInSync(ArrayDetail array) {
    return array.sync().isEmpty() && members(array, "in-sync").size() == array.raidDisks();
  }

  private static List<String> members(ArrayDetail array, String state) {
    return array.members().stream()
        .filter(member -> member.state().equals(state))
        .map(ArrayDetail.Member::path)
        .toList();
  }

  /**
   * Raises the write rate, so that the loss of a node hits many writes. Call this only while the
   * scenario is waiting for that loss.
   */
  void speedUp() {
    clients.forEach(client -> client.writer().count());
  }

  private void lose() throws IOException {
    List<Client> writing =
        clients.stream()
            .filter(
                client -> client.node() == pair.victim() && !client.writer().completion().isDone())
            .toList();
    phases.arriveAndAwaitAdvance();
    phases.arriveAndAwaitAdvance();
    if (loss == Loss.NONE) {
      return;
    }
    users.remove(pair.victim());
    disconnectedClients.addAll(writing);
    eventually("takeover", () -> isSharedBy(pair.survivor(), 1));
    try (NbdDevice reader = ClusterNodes.connect(pair.survivor(), array)) {
      for (Client client : clients) {
        if (client.node() == pair.victim()) {
          client.writer().check(reader);
        } else if (!client.writer().completion().isDone()) {
          long before = client.writer().count();
          eventually("writes go on", () -> client.writer().count() > before);
        }
      }
    }
  }

  private boolean isSharedBy(NodeProcess node, int count) throws IOException, InterruptedException {
    List<ArrayDetail.Slot> slots = detail(node).slots();
    return slots.size() == count && slots.stream().allMatch(s -> s.state().equals("active"));
  }

  private void recoverAndVerify() throws IOException, InterruptedException {
    phases.arriveAndAwaitAdvance();
    phases.arriveAndAwaitAdvance();
    if (loss.endsTheProcess()) {
      var disks = new ArrayList<>(List.of("assemble", array));
      detail(pair.survivor()).members().stream()
          .filter(member -> !member.state().equals("faulty"))
          .map(ArrayDetail.Member::path)
          .forEach(disks::add);
      disks.addAll(List.of("--socket", pair.victim().ready().socket().toString()));
      MemberFiles.runInProcess(disks);
    }
    users.add(pair.victim());
    for (NodeProcess node : users) {
      eventually("both have it in use", () -> isSharedBy(node, 2));
    }
    if (loss != Loss.NONE) {
      write(pair.victim());
    }
    for (NodeProcess node : users) {
      command(node, List.of("sync", "--max", "max"));
    }
    for (NodeProcess node : users) {
      var _ =
          command(
              node, List.of("wait", "--for", "in-sync", "--timeout", TIMEOUT.toSeconds() + "s"));
    }
    assertNoWriteLost();
    List<String> members = members(detail(pair.survivor()), "in-sync");
    for (NodeProcess node : users) {
      command(node, List.of("stop"));
    }
    var compare = new ArrayList<>(List.of("compare"));
    compare.addAll(members);
    MemberFiles.runInProcess(compare);
    for (String member : members) {
      assertThat(MemberFiles.dirtyChunks(Path.of(member))).as("bits left").isZero();
    }
  }

  private void assertNoWriteLost() throws IOException {
    for (Client client : clients) {
      boolean wasLost = disconnectedClients.contains(client);
      assertThat(client.writer().stop().isPresent())
          .as("a client lost its node")
          .isEqualTo(wasLost);
    }
    for (NodeProcess node : users) {
      try (NbdDevice reader = ClusterNodes.connect(node, array)) {
        for (Client client : clients) {
          client.writer().check(reader);
        }
      }
    }
  }
}

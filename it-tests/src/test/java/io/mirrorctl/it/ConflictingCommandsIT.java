package io.mirrorctl.it;

import static io.mirrorctl.it.ClusterNodes.detail;
import static io.mirrorctl.it.MemberFiles.mirrorctl;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.tiers.Repetition;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.OptionalLong;
import java.util.SplittableRandom;
import java.util.TreeSet;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.TimeUnit;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.CleanupMode;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests two operators on two nodes who issue commands for the same array concurrently. Each command
 * succeeds or fails with a clear message, nothing hangs, both nodes then see the same array, and
 * the members are identical at the end.
 */
@Tag("slow")
class ConflictingCommandsIT {
  private static final long DISK_BYTES = 12 << 20;
  private static final int BLOCK = 4096;

  @TempDir(cleanup = CleanupMode.ON_SUCCESS)
  Path directory;

  private ClusterNodes cluster;
  private final List<Path> disks = new ArrayList<>();
  private final List<Operator> operators = new ArrayList<>();

  /** The members that were not faulty at the most recent status query. */
  private List<String> members = List.of();

  private final List<String> history = new ArrayList<>();

  /** An operator who issues commands to one node. */
  private record Operator(NodeProcess node) {
    ArrayDetail ask(NodeRequest<ArrayDetail> request) throws IOException, InterruptedException {
      return new NodeClient(node.ready().socket()).call(request);
    }

    boolean hasArray() throws InterruptedException {
      try {
        var _ = detail(node);
        return true;
      } catch (IOException e) {
        return false;
      }
    }
  }

  @BeforeEach
  void start() throws IOException {
    cluster = new ClusterNodes(directory, Duration.ofSeconds(10));
    for (String name : List.of("a", "b", "c", "d")) {
      disks.add(directory.resolve(name));
    }
    MemberFiles.createShared(DISK_BYTES, disks.get(0), disks.get(1));
    for (Path spare : disks.subList(2, 4)) {
      try (var file = new RandomAccessFile(spare.toFile(), "rw")) {
        file.setLength(DISK_BYTES);
      }
    }
    for (String name : List.of("n1", "n2")) {
      operators.add(
          new Operator(
              cluster.start(name, "--assemble", MemberFiles.assemble("m", disks.subList(0, 2)))));
    }
  }

  @AfterEach
  void stop() {
    cluster.close();
  }

  @Test
  void oneWinsAndTheOtherGetsAClearResponse() throws Exception {
    rounds(10);
  }

  @Repetition(of = "oneWinsAndTheOtherGetsAClearResponse")
  @Test
  void oneWinsAndTheOtherGetsAClearResponseThirtyTimes() throws Exception {
    rounds(30);
  }

  @Tag("nightly")
  @Test
  void oneWinsAndTheOtherGetsAClearResponseFiveHundredTimes() throws Exception {
    rounds(Integer.getInteger("conflict.rounds", 500));
  }

  private void rounds(int count) throws Exception {
    long seed = Long.getLong("conflict.seed", System.nanoTime());
    System.out.printf("ConflictingCommandsIT: -Dconflict.seed=%d%n", seed);
    var random = new SplittableRandom(seed);
    try {
      for (int round = 0; round < count; round++) {
        history.add("round " + round);
        assembleWhereStopped();
        sendConcurrently(command(random), command(random));
        awaitAgreement();
        writeThroughEach(random);
      }
      stopAndCompareMembers();
    } catch (AssertionError | RuntimeException | IOException e) {
      System.out.println(
          String.join("\n", history.subList(Math.max(0, history.size() - 40), history.size())));
      operators.forEach(operator -> System.out.println(operator.node().log()));
      throw e;
    }
  }

  private NodeRequest<?> command(SplittableRandom random) {
    String disk = disks.get(random.nextInt(disks.size())).toString();
    return switch (random.nextInt(14)) {
      case 0, 1 -> new NodeRequest.Add("m", disk, true);
      case 2, 3 -> new NodeRequest.Remove("m", disk);
      case 4, 5 -> new NodeRequest.Fail("m", disk);
      case 6, 7 -> new NodeRequest.ReAdd("m", disk);
      case 8 ->
          new NodeRequest.Replace(
              "m", disk, disks.get(random.nextInt(disks.size())).toString(), true);
      case 9, 10 ->
          new NodeRequest.Grow(
              "m", OptionalInt.of(2 + random.nextInt(2)), OptionalLong.empty(), false, false);
      case 11, 12 ->
          new NodeRequest.Grow(
              "m",
              OptionalInt.empty(),
              OptionalLong.of(random.nextBoolean() ? NodeRequest.Grow.LARGEST : DISK_BYTES / 2),
              true,
              false);
      default -> new NodeRequest.Stop("m");
    };
  }

  private void sendConcurrently(NodeRequest<?>... requests) {
    var barrier = new CyclicBarrier(requests.length);
    List<CompletableFuture<String>> answers = new ArrayList<>();
    for (int i = 0; i < requests.length; i++) {
      Operator operator = operators.get(i);
      NodeRequest<?> request = requests[i];
      var answer = new CompletableFuture<String>();
      answers.add(answer);
      Thread.ofPlatform()
          .daemon()
          .start(() -> {
            try {
              answer.complete(send(operator, request, barrier));
            } catch (Throwable e) {
              answer.completeExceptionally(e);
            }
          });
    }
    for (int i = 0; i < requests.length; i++) {
      String answer = answers.get(i).orTimeout(TestTimeout.SECONDS, TimeUnit.SECONDS).join();
      history.add("n%d %s: %s".formatted(i + 1, requests[i], answer));
      assertThat(answer)
          .as("the response to %s", requests[i])
          .isNotBlank()
          .doesNotContain("bug:", "Exception");
    }
  }

  private static String send(Operator operator, NodeRequest<?> request, CyclicBarrier barrier) {
    try {
      barrier.await(TestTimeout.SECONDS, TimeUnit.SECONDS);
      var _ = new NodeClient(operator.node().ready().socket()).call(request);
      return "done";
    } catch (IOException e) {
      return e.getMessage();
    } catch (Exception e) {
      throw new AssertionError(e);
    }
  }

  private void assembleWhereStopped() throws IOException, InterruptedException {
    for (Operator operator : operators) {
      if (!operator.hasArray()) {
        refreshMembers();
        history.add("assembling " + members);
        var _ = operator.ask(NodeRequest.Assemble.of("m", members).withRun(true));
      }
    }
    refreshMembers();
  }

  private void refreshMembers() throws InterruptedException {
    for (Operator operator : operators) {
      try {
        members =
            detail(operator.node()).members().stream()
                .filter(member -> !member.state().equals("faulty"))
                .map(ArrayDetail.Member::path)
                .toList();
        return;
      } catch (IOException e) {
        // This node does not run the array.
      }
    }
  }

  /**
   * Returns the state of the array as the operator's node reports it, if that node runs the array.
   * Faulty members may be known to only some nodes.
   */
  private Optional<String> seenBy(Operator operator) throws InterruptedException {
    try {
      ArrayDetail seen = detail(operator.node());
      var memberStates = new TreeSet<String>();
      for (ArrayDetail.Member member : seen.members()) {
        if (!member.state().equals("faulty")) {
          memberStates.add(member.path() + " " + member.state());
        }
      }
      return Optional.of(seen.events() + " " + memberStates);
    } catch (IOException e) {
      return Optional.empty();
    }
  }

  private void awaitAgreement() {
    Awaitility.await("both nodes see the same array")
        .untilAsserted(() -> {
          List<Optional<String>> seen = new ArrayList<>();
          for (Operator operator : operators) {
            seen.add(seenBy(operator));
          }
          assertThat(seen.stream().flatMap(Optional::stream).distinct().count())
              .as("%s", seen)
              .isLessThanOrEqualTo(1);
        });
  }

  /**
   * Writes through each node that runs the array, and reads the data through every other such node.
   */
  private void writeThroughEach(SplittableRandom random) throws Exception {
    for (Operator writer : operators) {
      if (!writer.hasArray()) {
        continue;
      }
      byte[] data = new byte[BLOCK];
      Arrays.fill(data, (byte) (1 + random.nextInt(255)));
      long offset = (long) random.nextInt(1000) * BLOCK;
      try (NbdDevice device = ClusterNodes.connect(writer.node())) {
        device.write(offset, ByteBuffer.wrap(data), WriteOption.NONE);
      }
      for (Operator reader : operators) {
        if (reader.hasArray()) {
          assertThat(read(reader, offset)).as("at %d", offset).isEqualTo(data);
        }
      }
    }
  }

  private static byte[] read(Operator reader, long offset) throws IOException {
    byte[] found = new byte[BLOCK];
    try (NbdDevice device = ClusterNodes.connect(reader.node())) {
      device.read(offset, ByteBuffer.wrap(found));
    }
    return found;
  }

  private void stopAndCompareMembers() throws Exception {
    assembleWhereStopped();
    for (Operator operator : operators) {
      var _ =
          operator.ask(
              new NodeRequest.Wait(
                  "m", NodeRequest.Wait.Until.IDLE, OptionalLong.of(TestTimeout.AFTER.toMillis())));
    }
    List<Object> equal = new ArrayList<>(List.of("compare"));
    for (ArrayDetail.Member member : detail(operators.getFirst().node()).members()) {
      if (member.state().equals("in-sync")) {
        equal.add(member.path());
      }
    }
    cluster.stopCleanly();
    if (equal.size() > 2) {
      mirrorctl(equal.toArray()).run();
    }
  }
}

package io.mirrorctl.cli.attach;

import static io.mirrorctl.cli.attach.ForgetfulNodes.BLOCK;
import static io.mirrorctl.cli.attach.ForgetfulNodes.filled;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import com.google.common.base.Ticker;
import io.mirrorctl.cli.attach.CurrentNode.NodeConnection;
import io.mirrorctl.core.GiveUp;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.VolatileDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.AttachLock;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.AbstractList;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Random;
import java.util.concurrent.Callable;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executor;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class SteadyDeviceTest {
  private static final int WRITERS = 4;
  private static final int SHARE = 32 * BLOCK;

  private final ForgetfulNodes nodes = new ForgetfulNodes((WRITERS + 1) * SHARE);

  private SteadyDevice connect() throws IOException {
    return SteadyDevice.connect("vol", List.of(nodes.way(), nodes.way()), _ -> {}, Env.system());
  }

  /**
   * @param patience with what the array refuses
   */
  private static SteadyDevice connect(ForgetfulNodes nodes, Duration patience) throws IOException {
    return SteadyDevice.connect("vol", List.of(nodes.way()), _ -> {}, patience, Env.system());
  }

  private static byte[] read(SteadyDevice device, long offset, int bytes) throws IOException {
    ByteBuffer into = ByteBuffer.allocate(bytes);
    device.read(offset, into);
    return into.array();
  }

  @Test
  void whatWasAnsweredAndNotFlushedIsThereAfterTheNodeHasDied() throws IOException {
    try (SteadyDevice device = connect()) {
      device.write(0, ByteBuffer.wrap(filled(4 * BLOCK, 1)));
      device.write(BLOCK, ByteBuffer.wrap(filled(BLOCK, 2)));
      nodes.die();

      assertThat(read(device, 0, BLOCK)).containsOnly(1);
      assertThat(read(device, BLOCK, BLOCK)).containsOnly(2);
      assertThat(read(device, 2L * BLOCK, 2 * BLOCK)).containsOnly(1);
    }
  }

  @Test
  void whatTheArrayHasGrownByCanBeUsedByEachNode() throws IOException {
    try (SteadyDevice device = connect()) {
      long before = device.remeasure();
      nodes.resize((int) before + BLOCK);
      assertThat(device.sizeBytes()).isEqualTo(before);
      assertThat(device.remeasure()).isEqualTo(before + BLOCK);

      device.write(before, ByteBuffer.wrap(filled(BLOCK, 1)));
      nodes.die();

      assertThat(read(device, before, BLOCK)).containsOnly(1);
    }
  }

  /** There may be something at its end. */
  @Test
  void whatHasShrunkKeepsItsSizeAndIsNotGoneOnWith() throws Exception {
    var states = new LinkedBlockingQueue<ArrayLink.State>();
    try (var device =
        SteadyDevice.connect("vol", List.of(nodes.way()), states::add, Env.system())) {
      long before = device.sizeBytes();
      nodes.resize((int) before - BLOCK);
      assertThat(device.remeasure()).isEqualTo(before);

      nodes.die();

      await()
          .atMost(GiveUp.AFTER)
          .until(() ->
              states.stream().anyMatch(state -> state.trouble().contains("and had " + before)));
      nodes.resize((int) before);
      assertThat(read(device, before - BLOCK, BLOCK)).containsOnly(0);
    }
  }

  @Test
  void requestsWaitForDisksThatAreAwayFromAllNodes() throws Exception {
    var states = new LinkedBlockingQueue<ArrayLink.State>();
    try (var device =
        SteadyDevice.connect(
            "vol", List.of(nodes.way(), nodes.way()), states::add, Duration.ZERO, Env.system())) {
      nodes.takeDisksAway(true);
      Thread writer = Thread.ofPlatform().start(() -> write(device, 1));
      await().atMost(GiveUp.AFTER).until(() -> nodes.connections() > 4);
      assertThat(states).filteredOn(state -> state.trouble().isEmpty()).hasSize(1);
      nodes.takeDisksAway(false);
      writer.join();

      assertThat(read(device, 0, BLOCK)).containsOnly(1);
      await()
          .atMost(GiveUp.AFTER) // requests go on before that is told
          .untilAsserted(
              () -> assertThat(states).last().extracting(ArrayLink.State::trouble).isEqualTo(""));
    }
  }

  /** Else it would keep the nodes busy, and fill the log. */
  @Test
  void whatEndsEachConnectionIsTriedLessAndLessOften() throws IOException {
    try (SteadyDevice device = connect()) {
      nodes.loseWrites(5);
      long began = System.nanoTime();
      write(device, 1);

      assertThat(Duration.ofNanos(System.nanoTime() - began))
          .isGreaterThan(Duration.ofMillis(50 + 100 + 200 + 400));
    }
  }

  /** As reading a bad sector does for which a disk takes longer than nodes are waited for. */
  @Test
  void whatEndsEachConnectionForLongIsAnErrorAndTheRestGoesOn() throws IOException {
    var time = new AtomicLong();
    Ticker slow =
        new Ticker() {
          @Override
          public long read() {
            return time.addAndGet(Duration.ofSeconds(20).toNanos());
          }
        };
    Env real = Env.system();
    var env = new Env(slow, real.wallClock(), real.random(), real.io(), real.timer());
    try (var device = SteadyDevice.connect("vol", List.of(nodes.way()), _ -> {}, env)) {
      nodes.loseWrites(Integer.MAX_VALUE);
      assertThatThrownBy(() -> device.write(0, ByteBuffer.wrap(filled(BLOCK, 1))))
          .hasMessageContaining("a disk is away")
          .extracting(e -> ((DeviceException) e).failure())
          .isEqualTo(IoFailure.MEDIUM);

      assertThat(read(device, 0, BLOCK)).containsOnly(0);
    }
  }

  @Test
  void aPlaceWhereADiskTakesTooLongKeepsNoOtherRequestsWaiting() throws IOException {
    try (SteadyDevice device = connect()) {
      nodes.slowBelow(BLOCK);
      nodes.die();

      assertThat(read(device, BLOCK, BLOCK)).containsOnly(0);
    }
  }

  @Test
  void whatTakesTooLongToWriteAgainKeepsNothingWaitingAndIsLeftToTheNextFlush() throws IOException {
    try (SteadyDevice device = connect()) {
      write(device, 1);
      nodes.slowBelow(BLOCK);
      nodes.die();

      assertThat(read(device, BLOCK, BLOCK)).containsOnly(0);
      assertThat(read(device, 0, BLOCK)).containsOnly(1);
      nodes.slowBelow(0);
      device.flush();
      assertThat(Arrays.copyOf(nodes.durable(), BLOCK)).containsOnly(1);
    }
  }

  @Test
  void howeverMuchTakesTooLongToWriteAgainRequestsWaitForOneTimeOnly() throws IOException {
    try (SteadyDevice device = connect()) {
      for (int i = 0; i < 8; i++) {
        device.write(2L * i * BLOCK, ByteBuffer.wrap(filled(BLOCK, 1)));
      }
      nodes.slowBelow(16 * BLOCK);
      nodes.die();

      assertThat(read(device, 16 * BLOCK, BLOCK)).containsOnly(0);
      assertThat(nodes.slowWrites()).isEqualTo(1);
      nodes.slowBelow(0);
      device.flush();
      assertThat(Arrays.copyOf(nodes.durable(), BLOCK)).containsOnly(1);
      assertThat(Arrays.copyOfRange(nodes.durable(), 14 * BLOCK, 15 * BLOCK)).containsOnly(1);
    }
  }

  @Test
  @Timeout(GiveUp.SECONDS)
  void disksThatNeedLongForEachFlushGetTheTimeForIt() throws IOException {
    try (SteadyDevice device = connect()) {
      nodes.flushSlowly(Duration.ofMinutes(2));
      write(device, 1);
      device.flush();

      assertThat(Arrays.copyOf(nodes.durable(), BLOCK)).containsOnly(1);
    }
  }

  /** Else requests would wait as long for one that has lost its power. */
  @Test
  @Timeout(GiveUp.SECONDS)
  void aNodeThatIsSilentAfterAFlushIsGivenUpAsSoonAsBefore() throws IOException {
    try (SteadyDevice device = connect()) {
      Duration before = nodes.answering();
      nodes.flushSlowly(Duration.ofMinutes(2));
      write(device, 1);
      device.flush(); // in no time, once there is enough of it

      assertThat(nodes.answering()).isEqualTo(before);
    }
  }

  /** As when there is no memory for it. */
  @Test
  @Timeout(GiveUp.SECONDS)
  void aSearchThatCannotBeginBeginsLater() throws IOException {
    Thread requester = Thread.currentThread();
    Env real = Env.system();
    Executor failing =
        task -> {
          if (Thread.currentThread().equals(requester)) {
            throw new InternalError("planted");
          }
          real.io().execute(task);
        };
    var env = new Env(real.ticker(), real.wallClock(), real.random(), failing, real.timer());
    try (var device = SteadyDevice.connect("vol", List.of(nodes.way()), _ -> {}, env)) {
      nodes.die();

      assertThat(read(device, 0, BLOCK)).containsOnly(0);
    }
  }

  /** As each request does while a node is short of memory. */
  @Test
  void whatEndsConnectionsAtOnceIsNoErrorHoweverLongItLasts() throws IOException {
    try (SteadyDevice device = connect(nodes, Duration.ZERO)) {
      nodes.loseWrites(4);
      write(device, 1);

      assertThat(read(device, 0, BLOCK)).containsOnly(1);
    }
  }

  /** The search would let it in again, once the nodes have forgotten who came between. */
  @Test
  void whoIsNotLetInAgainGetsErrorsAndDoesNotAskOn() throws IOException {
    var asked = new AtomicInteger();
    var states = new LinkedBlockingQueue<ArrayLink.State>();
    String refusal = "it says \"h2 has had it; " + AttachLock.FOR_GOOD + "\"";
    ArrayLink.Way way =
        returns -> {
          if (returns && asked.incrementAndGet() == 1) {
            throw new DeviceException(IoFailure.BUSY, refusal);
          }
          return nodes.way().connect(returns);
        };
    try (var device = SteadyDevice.connect("vol", List.of(way), states::add, Env.system())) {
      write(device, 1);
      nodes.die();

      assertThatThrownBy(() -> read(device, 0, BLOCK)).hasMessageContaining(refusal);
      assertThatThrownBy(device::flush).hasMessageContaining(refusal);
      assertThat(states).last().extracting(ArrayLink.State::trouble).isEqualTo(refusal);
      assertThat(asked).hasValue(1);
    }
  }

  /** As when there is no memory for it. */
  @Test
  void whoCannotBeToldOfALossDoesNotKeepRequestsWaiting() throws IOException {
    Consumer<ArrayLink.State> deaf =
        state -> {
          if (!state.trouble().isEmpty()) {
            throw new OutOfMemoryError("planted");
          }
        };
    try (var device = SteadyDevice.connect("vol", List.of(nodes.way()), deaf, Env.system())) {
      nodes.die();

      assertThat(read(device, 0, BLOCK)).containsOnly(0);
    }
  }

  /**
   * As when there is no memory for it.
   *
   * @param failing which of the times when the node is named: the log says first that it is lost,
   *     and last that it is found
   */
  @ParameterizedTest
  @ValueSource(ints = {1, 4})
  void whatCannotBeLoggedNeitherEndsTheSearchNorLetsItGoOnForEver(int failing) throws Exception {
    var left = new AtomicInteger(Integer.MAX_VALUE);
    var way =
        new ArrayLink.Way() {
          @Override
          public VolatileDevice connect(boolean returns) throws IOException {
            return nodes.way().connect(returns);
          }

          @Override
          public String toString() {
            if (left.decrementAndGet() == 0) {
              throw new OutOfMemoryError("planted");
            }
            return "node";
          }
        };
    var states = new LinkedBlockingQueue<ArrayLink.State>();
    try (var device = SteadyDevice.connect("vol", List.of(way), states::add, Env.system())) {
      states.clear();
      left.set(failing);
      nodes.die();

      assertThat(read(device, 0, BLOCK)).containsOnly(0);
      await().atMost(GiveUp.AFTER).until(() -> left.get() <= 0);
      await()
          .atMost(GiveUp.AFTER)
          .untilAsserted(
              () -> assertThat(states).last().extracting(ArrayLink.State::trouble).isEqualTo(""));
      assertThat(nodes.connections()).isEqualTo(2);
    }
  }

  /** Else a second search would begin, and the first one write older data over newer. */
  @Test
  void aNodeThatCannotBeTakenForLackOfMemoryGetsNoRequests() throws IOException {
    List<UnflushedData.Write> noMemory =
        new AbstractList<>() {
          @Override
          public UnflushedData.Write get(int index) {
            throw new OutOfMemoryError("planted");
          }

          @Override
          public int size() {
            return 1;
          }
        };
    try (VolatileDevice first = nodes.way().connect(false)) {
      var current = new CurrentNode("vol", new NodeConnection(first, 0), new UnflushedData());
      var next = new NodeConnection(nodes.way().connect(true), 0);
      assertThatThrownBy(() -> current.goOn(next, new WrittenAgain(0, noMemory, null)))
          .hasMessage("planted");

      assertThat(current.await()).isNotEqualTo(next);
    }
  }

  @Test
  void anOlderWriteDoesNotComeBackOverADurableOne() throws IOException {
    try (SteadyDevice device = connect()) {
      device.write(0, ByteBuffer.wrap(filled(3 * BLOCK, 1)));
      device.write(0, ByteBuffer.wrap(filled(BLOCK, 2)), WriteOption.ONLY_DURABLE);
      device.writeZeroes(BLOCK, BLOCK, WriteOption.NONE);
      device.discard(2L * BLOCK, BLOCK, WriteOption.NONE);
      nodes.die();

      assertThat(read(device, 0, BLOCK)).containsOnly(2);
      assertThat(read(device, BLOCK, 2 * BLOCK)).containsOnly(0);
    }
  }

  /** Others may have the array from then on. */
  @Test
  void nodesAreToldOnlyAtTheEndThatThisHostDoesNotComeBack() throws IOException {
    try (SteadyDevice device = connect()) {
      device.write(0, ByteBuffer.wrap(filled(BLOCK, 1)));
      nodes.loseDisks(1);
      device.flush();
      nodes.die();
      device.flush();
      assertThat(nodes.connections()).isGreaterThan(1);
      assertThat(nodes.detached()).isZero();
    }
    assertThat(nodes.detached()).isOne();
  }

  @Test
  void anythingFlushedIsDurableThoughItWasWrittenByAnotherNode() throws IOException {
    try (SteadyDevice device = connect()) {
      device.write(0, ByteBuffer.wrap(filled(BLOCK, 1)));
      nodes.die();
      device.flush();

      assertThat(nodes.durable()).startsWith(filled(BLOCK, 1));
    }
  }

  /**
   * A node's flush after the failed one would be good, and tell nothing; each has its own to tell.
   */
  @Test
  void whatTheDisksHaveLostIsWrittenAgainWhenAFlushTellsOfIt() throws IOException {
    try (SteadyDevice device = connect()) {
      device.write(0, ByteBuffer.wrap(filled(BLOCK, 1)));
      nodes.loseDisks(2);
      device.flush();

      assertThat(nodes.durable()).startsWith(filled(BLOCK, 1));
    }
  }

  /** A node takes the disks back at the next request, and tells of the loss by the next flush. */
  @Test
  void whatTheDisksHaveLostIsReadBeforeAFlushTellsOfIt() throws IOException {
    try (SteadyDevice device = connect()) {
      device.write(0, ByteBuffer.wrap(filled(2 * BLOCK, 1)));
      nodes.loseDisks(1);
      byte[] seen = read(device, 0, 3 * BLOCK);
      assertThat(Arrays.copyOf(seen, 2 * BLOCK)).containsOnly(1);
      assertThat(device.extents(0, BLOCK))
          .containsExactly(new BlockDevice.Extent(BLOCK, false, false));

      seen[0] = 2;
      device.write(0, ByteBuffer.wrap(seen));
      device.flush();
      assertThat(nodes.durable()).startsWith(seen);
    }
  }

  @Test
  void aFlushThatFailsOnAndOnIsAnError() throws IOException {
    try (SteadyDevice device = connect()) {
      device.write(0, ByteBuffer.wrap(filled(BLOCK, 1)));
      nodes.loseDisks(3);
      assertThatThrownBy(device::flush).hasMessageContaining("writes may be lost");

      device.flush();
      assertThat(nodes.durable()).startsWith(filled(BLOCK, 1));
    }
  }

  /** As disks do that were away for a moment. */
  @Test
  void whatTheArrayRefusesForAMomentIsWrittenLater() throws IOException {
    try (SteadyDevice device = connect()) {
      device.write(0, ByteBuffer.wrap(filled(BLOCK, 1)));
      nodes.refuseWrites(1);
      nodes.die();
      device.flush();

      assertThat(nodes.durable()).startsWith(filled(BLOCK, 1));
    }
  }

  @Test
  void whatTheArrayTakesAgainWhenAFlushComesIsNotLost() throws IOException {
    try (SteadyDevice device = connect(nodes, Duration.ZERO)) {
      device.write(0, ByteBuffer.wrap(filled(BLOCK, 1)));
      nodes.refuseWrites(1);
      nodes.die();
      assertThat(read(device, 0, BLOCK)).containsOnly(1);
      device.flush();

      assertThat(nodes.durable()).startsWith(filled(BLOCK, 1));
    }
  }

  /** Everything would wait for it, else. */
  @Test
  void whatTheArrayRefusesForLongIsToldByEachFlushAndByNothingElse() throws IOException {
    try (SteadyDevice device = connect(nodes, Duration.ofMillis(100))) {
      device.write(0, ByteBuffer.wrap(filled(BLOCK, 1)));
      device.write(BLOCK, ByteBuffer.wrap(filled(BLOCK, 2)));
      nodes.refuseBelow(BLOCK);
      nodes.die();

      for (int i = 0; i < 3; i++) {
        device.write(2L * BLOCK, ByteBuffer.wrap(filled(BLOCK, 3)));
        assertThatThrownBy(device::flush).hasMessageContaining("a bad block");
        assertThat(read(device, 0, BLOCK)).containsOnly(1);
        nodes.die();
      }
      assertThat(Arrays.copyOfRange(nodes.durable(), BLOCK, 2 * BLOCK)).containsOnly(2);
      assertThat(Arrays.copyOfRange(nodes.durable(), 2 * BLOCK, 3 * BLOCK)).containsOnly(3);

      nodes.refuseBelow(0);
      device.flush();
      assertThat(nodes.durable()).startsWith(filled(BLOCK, 1));
    }
  }

  @Test
  void whatTheArrayRefusesIsReadAlsoWhereItIsUnreadable() throws IOException {
    try (SteadyDevice device = connect(nodes, Duration.ZERO)) {
      device.write(2L * BLOCK, ByteBuffer.wrap(filled(BLOCK, 3)));
      device.flush();
      device.write(0, ByteBuffer.wrap(filled(BLOCK, 1)));
      nodes.refuseBelow(BLOCK);
      nodes.die();

      assertThat(read(device, 0, BLOCK)).containsOnly(1);
      byte[] seen = read(device, 0, 3 * BLOCK);
      assertThat(Arrays.copyOf(seen, BLOCK)).containsOnly(1);
      assertThat(Arrays.copyOfRange(seen, BLOCK, 2 * BLOCK)).containsOnly(0);
      assertThat(Arrays.copyOfRange(seen, 2 * BLOCK, 3 * BLOCK)).containsOnly(3);
    }
  }

  @Test
  void whatIsNewerTakesThePlaceOfWhatTheArrayRefuses() throws IOException {
    try (SteadyDevice device = connect(nodes, Duration.ZERO)) {
      device.write(0, ByteBuffer.wrap(filled(4 * BLOCK, 1)));
      nodes.refuseBelow(BLOCK);
      nodes.die();
      device.write(BLOCK, ByteBuffer.wrap(filled(BLOCK, 2)));
      device.discard(2L * BLOCK, BLOCK, WriteOption.NONE);

      assertThat(read(device, 0, BLOCK)).containsOnly(1);
      assertThat(read(device, BLOCK, BLOCK)).containsOnly(2);
      assertThat(read(device, 2L * BLOCK, BLOCK)).containsOnly(0);
      assertThat(read(device, 3L * BLOCK, BLOCK)).containsOnly(1);
      nodes.refuseBelow(0);
      device.write(0, ByteBuffer.wrap(filled(BLOCK, 3)), WriteOption.ONLY_DURABLE);
      device.flush();
      assertThat(nodes.durable()).startsWith(filled(BLOCK, 3));
      assertThat(Arrays.copyOfRange(nodes.durable(), BLOCK, 2 * BLOCK)).containsOnly(2);
      assertThat(Arrays.copyOfRange(nodes.durable(), 2 * BLOCK, 3 * BLOCK)).containsOnly(0);
      assertThat(Arrays.copyOfRange(nodes.durable(), 3 * BLOCK, 4 * BLOCK)).containsOnly(1);
    }
  }

  /** Memory has to hold what is kept. */
  @Test
  void whileMuchIsRefusedWritesAreDurableAtOnce() throws IOException {
    int much = 32 << 20;
    var large = new ForgetfulNodes(much + BLOCK);
    try (SteadyDevice device = connect(large, Duration.ZERO)) {
      byte[] data = filled(1 << 20, 1);
      for (int offset = 0; offset < much; offset += data.length) {
        device.write(offset, ByteBuffer.wrap(data));
      }
      large.refuseBelow(much);
      large.die();
      assertThat(read(device, 0, BLOCK)).containsOnly(1);
      device.write(much, ByteBuffer.wrap(filled(BLOCK, 2)));

      assertThat(Arrays.copyOfRange(large.durable(), much, much + BLOCK)).containsOnly(2);
    }
  }

  @Test
  void ofTwoWritesAtATimeTheSameOneIsTheNewestAfterTheNodeHasDied() throws Exception {
    try (SteadyDevice device = connect()) {
      CountDownLatch answer = nodes.holdNextAnswer();
      Thread first = Thread.ofPlatform().start(() -> write(device, 1));
      awaitRest(first);
      Thread second = Thread.ofPlatform().start(() -> write(device, 2));
      awaitRest(second); // it waits for the first, or has overtaken it
      answer.countDown();
      first.join();
      second.join();
      byte[] seen = read(device, 0, BLOCK);
      nodes.die();

      assertThat(read(device, 0, BLOCK)).isEqualTo(seen);
    }
  }

  private static void write(SteadyDevice device, int value) {
    try {
      device.write(0, ByteBuffer.wrap(filled(BLOCK, value)));
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  private static void awaitRest(Thread thread) {
    while (thread.getState() != Thread.State.WAITING
        && thread.getState() != Thread.State.TERMINATED) {
      Thread.onSpinWait();
    }
  }

  /** Each writer has blocks of its own, and some that all write, whoever is the last there. */
  @ParameterizedTest
  @ValueSource(longs = {1, 2, 3, 4})
  void nothingIsLostOrGoesBackWhileNodesDie(long seed) throws Exception {
    try (SteadyDevice device = connect();
        ExecutorService threads = Executors.newFixedThreadPool(WRITERS)) {
      List<Callable<byte[]>> writers = new ArrayList<>();
      for (int i = 0; i < WRITERS; i++) {
        int writer = i;
        writers.add(() -> write(device, writer, new Random(seed * WRITERS + writer)));
      }
      List<Future<byte[]>> written = threads.invokeAll(writers);

      byte[] common = read(device, (long) WRITERS * SHARE, SHARE);
      nodes.die();
      for (int i = 0; i < WRITERS; i++) {
        assertThat(read(device, (long) i * SHARE, SHARE)).isEqualTo(written.get(i).get());
      }
      assertThat(read(device, (long) WRITERS * SHARE, SHARE)).isEqualTo(common);
    }
  }

  private byte[] write(SteadyDevice device, int writer, Random random) throws IOException {
    byte[] expected = new byte[SHARE];
    for (int i = 1; i <= 300; i++) {
      int first = random.nextInt(SHARE / BLOCK);
      int bytes = (1 + random.nextInt(Math.min(8, SHARE / BLOCK - first))) * BLOCK;
      byte[] data = filled(bytes, random.nextInt());
      var options = random.nextInt(5) == 0 ? WriteOption.ONLY_DURABLE : WriteOption.NONE;
      boolean own = random.nextInt(4) > 0;
      int share = own ? writer : WRITERS;
      device.write((long) share * SHARE + (long) first * BLOCK, ByteBuffer.wrap(data), options);
      if (own) {
        System.arraycopy(data, 0, expected, first * BLOCK, bytes);
      }
      if (random.nextInt(10) == 0) {
        device.flush();
      }
      if (random.nextInt(20) == 0) {
        nodes.die();
      }
    }
    return expected;
  }
}

package io.mirrorctl.scsi;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.Sets;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.SharedRanges;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.lock.Standing;
import io.mirrorctl.dlm.simulation.SimulatedNode;
import io.mirrorctl.dlm.simulation.Simulation;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.ha.ForwardedCommandWait.Cause;
import io.mirrorctl.ha.ScsiCommandForwarder;
import io.mirrorctl.ha.link.SimulatedLink;
import io.mirrorctl.scsi.protocol.AccessState;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.state.LunRecordAccessor;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.HexFormat;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Tests specific schedules of commands that head A forwards to head B, in simulated time. B is the
 * master, and holds the range lock for block 5.
 */
@ExtendWith(SuppressLogging.class)
class CommandForwardingSchedulesTest {
  private static final int BLOCK = MemoryDisk.BLOCK;
  private static final String WRITE = "2a 00 00000005 00 0001 00";

  /** A delay that is short enough for the link to stay up. */
  private static final Duration DELAY = Duration.ofMillis(100);

  private final Simulation simulation = new Simulation(1);
  private final SimulatedNode node = simulation.node("heads");
  private final Env env = node.threadedEnv();
  private final LunRecordAccessor state = Initiator.newState(1, env);
  private final MemoryDisk disk = new MemoryDisk(18 << 20);

  /** The heads that have written, in order. */
  private final List<String> writers = new ArrayList<>();

  private boolean isProxyMode;

  /** The incarnations in the cluster's view. */
  private final Set<Long> view = new HashSet<>(Set.of(1L, 2L));

  private final Head b = new Head("B", 1, 5);
  private final Head a = new Head("A", 2, 6);
  private final SimulatedLink link = new SimulatedLink(simulation, a.end(), b.end());
  private int hosts;

  CommandForwardingSchedulesTest() {
    simulation.run(Duration.ofSeconds(2)); // Run until the heads have received each other's pings.
  }

  /** A head, and its view of the disk. */
  private final class Head extends ForwardingDevice implements SharedRanges {
    private final String name;
    private final int number;
    private final ScsiTarget target;
    private final ScsiCommandForwarder proxy;

    /** The blocks whose range locks this head holds. */
    private final Set<Long> lockedBlocks = new HashSet<>();

    /** A write waits for this future before it starts. */
    private CompletableFuture<Void> writeGate = CompletableFuture.completedFuture(null);

    private boolean adopts = true;
    private int adopted;
    private Optional<String> haltReason = Optional.empty();

    Head(String name, int number, long block) {
      super(disk);
      this.name = name;
      this.number = number;
      this.target = new ScsiTarget("iqn.2026-01.test:disks", number);
      this.proxy = new ScsiCommandForwarder(_ -> Optional.of(target), new HeadStanding(), env);
      lockedBlocks.add(block);
      var groups =
          new TwoHeads(AccessState.NON_OPTIMIZED, number) {
            @Override
            public @Nullable LunMasterCommandForwarder masterForwarder() {
              return isProxyMode ? proxy : null;
            }

            @Override
            public @Nullable LunMasterCommandForwarder peerForwarder() {
              return isProxyMode ? null : proxy;
            }
          };
      target.map(0, new LogicalUnit(this, Initiator.properties(BLOCK), state, groups, env));
    }

    private final class HeadStanding implements Standing {
      @Override
      public int node() {
        return number;
      }

      @Override
      public long incarnation() {
        return number;
      }

      @Override
      public StoreOp.Check check() {
        throw new AssertionError("forwarding makes no commit");
      }

      @Override
      public Set<Long> view() {
        // A head that is cut off does not learn that it was removed.
        return Sets.union(view, Set.of(incarnation()));
      }

      @Override
      public long nextIncarnation() {
        return 3;
      }

      @Override
      public Optional<String> end() {
        return haltReason;
      }

      @Override
      public void membershipRevoked(String found) {
        throw new AssertionError(found);
      }
    }

    SimulatedLink.End end() {
      return new SimulatedLink.End(node, env, number, number, proxy);
    }

    Initiator host() {
      return outcome(begin(() -> new Initiator(target, ++hosts, number)));
    }

    @Override
    public long sizeBytes() {
      return isProxyMode && number == 2 ? 0 : super.sizeBytes();
    }

    @Override
    public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
      writeGate.join();
      super.write(offset, from, options);
      writers.add(name);
    }

    @Override
    public SharedRanges ranges() {
      return this;
    }

    @Override
    public boolean areElsewhere(long offset, long length) {
      return !lockedBlocks.contains(offset / BLOCK);
    }

    @Override
    public Visit visit(long offset, long length, boolean writes) {
      return areElsewhere(offset, length) ? Visit.REFUSED : Visit.SERVED;
    }

    @Override
    public void takeNext(long offset, long length) {
      throw new AssertionError("no visit is the last one");
    }

    @Override
    public boolean adoptWrite() {
      adopted++;
      return adopts;
    }
  }

  /** Runs a task on a simulated thread until the task blocks. */
  private <T> CompletableFuture<T> begin(Callable<T> work) {
    var end = new CompletableFuture<T>();
    env.io()
        .execute(() -> {
          try {
            end.complete(work.call());
          } catch (Exception | AssertionError e) {
            end.completeExceptionally(e);
          }
        });
    simulation.run(Duration.ofMillis(10));
    return end;
  }

  private <T> T outcome(CompletableFuture<T> of) {
    assertThat(simulation.runUntil(of::isDone, Duration.ofSeconds(10))).as("it ends").isTrue();
    return of.join();
  }

  /** Sends a write of one block as a portal does, without a thread if possible. */
  private CompletableFuture<String> write(Initiator host, String cdb, int value) {
    return begin(() -> {
      ScsiCommand command = host.take(cdb);
      ByteBuffer data = ByteBuffer.allocate(BLOCK).put(0, (byte) value);
      var caller = new WaitingCaller();
      Batch batch = Batch.withoutFiles();
      ScsiResult result = null;
      if (command.start(batch, data, caller)) {
        batch.submit();
        result = caller.end.join();
      }
      for (int tries = 0; result == null && tries < 10; tries++) {
        result = command.execute(data.rewind(), caller);
      }
      return result == null ? "never ends" : Initiator.outcome(result);
    });
  }

  private static final class WaitingCaller implements ScsiCommand.Caller {
    private final CompletableFuture<@Nullable ScsiResult> end = new CompletableFuture<>();

    @Override
    public boolean mayBegin() {
      return true;
    }

    @Override
    public long remainingValidityNanos() {
      return Long.MAX_VALUE;
    }

    @Override
    public long maxWaitNanos() {
      return Long.MAX_VALUE;
    }

    @Override
    public void onEnded(@Nullable ScsiResult result) {
      end.complete(result);
    }
  }

  private CompletableFuture<String> send(Initiator host, String cdb, byte[] data) {
    return begin(() -> Initiator.outcome(host.run(cdb, data)));
  }

  @Test
  void theForwardingHeadTracksAForwardedWriteAsUnflushed() {
    Initiator host = a.host();

    assertThat(outcome(write(host, "2a 08 00000005 00 0001 00", 1))).isEqualTo("GOOD");
    assertThat(a.adopted).as("with FUA").isZero();
    assertThat(outcome(write(host, WRITE, 2))).isEqualTo("GOOD");
    assertThat(a.adopted).isOne();
    assertThat(writers).containsExactly("B", "B");

    a.adopts = false;
    assertThat(outcome(write(host, WRITE, 3))).isEqualTo("GOOD");
    assertThat(writers).containsExactly("B", "B", "B", "A");
  }

  @Test
  void aHeadExecutesLocallyIfAThirdNodeHoldsTheRange() {
    b.lockedBlocks.clear();

    assertThat(outcome(write(a.host(), WRITE, 1))).isEqualTo("GOOD");

    simulation.run(DELAY);
    assertThat(writers).as("writers").containsExactly("A");
  }

  @Test
  void aReservationRejectsAForwardedCommandWithoutWaitingForIt() {
    Initiator host = a.host();
    Initiator other = b.host();
    link.stall(DELAY);
    CompletableFuture<String> write = write(host, WRITE, 1);

    assertThat(send(other, "16 00000000 00", new byte[0]))
        .as("the reservation")
        .isCompletedWithValue("GOOD");

    assertThat(outcome(write)).as("the write").isEqualTo("RESERVATION_CONFLICT");
    assertThat(writers).isEmpty();
  }

  @Test
  void aForwardedCommandDoesNotStartAfterAReset() {
    Initiator other = b.host();
    assertAbortedBy(
        a.host(),
        () -> {
          other.nexus().reset(0).orElseThrow().await();
          return "GOOD";
        });
  }

  @Test
  void nothingBeginsAtTheMasterAfterAPreemptAndAbort() {
    isProxyMode = true;
    Initiator host = a.host();
    Initiator other = b.host();
    String register = "5f 00 00 0000 00000018 00";
    assertThat(outcome(send(host, register, keys(0, 1)))).isEqualTo("GOOD");
    assertThat(outcome(send(other, register, keys(0, 2)))).isEqualTo("GOOD");

    assertAbortedBy(
        host, () -> Initiator.outcome(other.run("5f 05 01 0000 00000018 00", keys(2, 1))));
  }

  private static byte[] keys(long own, long other) {
    return ByteBuffer.allocate(24).putLong(own).putLong(other).array();
  }

  private void assertAbortedBy(Initiator host, Callable<String> abort) {
    link.stall(DELAY);
    CompletableFuture<String> write = write(host, WRITE, 1);

    assertThat(begin(abort)).isCompletedWithValue("GOOD");

    assertThat(outcome(write)).isEqualTo("TASK_ABORTED");
    assertThat(writers).as("writers").isEmpty();
    var _ = outcome(write(host, WRITE, 2)); // This command receives the unit attention.
    assertThat(outcome(write(host, WRITE, 2))).isEqualTo("GOOD");
    assertThat(writers).containsExactly("B");
  }

  /** B has not yet noticed that the link is down, and starts the write late. */
  @Test
  void aLostForwardedCommandIsRetriedOnlyWhenItCanNoLongerStart() {
    Initiator host = a.host();
    b.writeGate = new CompletableFuture<>();
    simulation.after(Duration.ofMillis(500), () -> b.writeGate.complete(null));
    CompletableFuture<String> old = write(host, WRITE, 1);
    link.stall(Duration.ofSeconds(10));
    link.disconnect();

    assertThat(outcome(old)).isEqualTo("GOOD");
    assertThat(outcome(write(host, WRITE, 2))).isEqualTo("GOOD");

    simulation.run(Duration.ofSeconds(1));
    assertThat(disk.content()[5 * BLOCK]).as("the block").isEqualTo((byte) 2);
  }

  @Test
  void aLostForwardedCommandDoesNotStartAfterItsRetry() {
    Initiator host = a.host();
    b.writeGate = new CompletableFuture<>();
    CompletableFuture<String> old = write(host, WRITE, 1);
    link.disconnect();
    assertThat(outcome(old)).isEqualTo("GOOD");

    b.writeGate.complete(null);

    simulation.run(Duration.ofSeconds(1));
    assertThat(writers).as("writers").containsExactly("A");
  }

  @Test
  void aHeadWithAStalledDiskGetsNoMoreForwardedCommands() {
    Initiator host = a.host();
    b.lockedBlocks.add(7L);
    String elsewhere = "2a 00 00000007 00 0001 00";
    b.writeGate = new CompletableFuture<>();
    CompletableFuture<String> held = write(host, WRITE, 1);
    simulation.run(Duration.ofSeconds(2));

    assertThat(outcome(write(host, elsewhere, 1))).isEqualTo("GOOD");

    b.writeGate.complete(null);
    assertThat(outcome(held)).isEqualTo("GOOD");
    simulation.run(Duration.ofSeconds(1));
    assertThat(outcome(write(host, elsewhere, 2))).isEqualTo("GOOD");
    assertThat(writers).containsExactly("A", "B", "B");
  }

  /** B keeps answering pings, and is stuck before the write until long after its death. */
  @Test
  void aVisitEndsWhenItsHeadIsDeadAndDoesNotStartLater() {
    Initiator host = a.host();
    b.writeGate = new CompletableFuture<>();
    CompletableFuture<String> old = write(host, WRITE, 1);
    simulation.run(Duration.ofSeconds(20));
    assertThat(old).as("while B is in the cluster").isNotDone();
    assertWaitsFor(Cause.RESPONSE, 20_000);

    view.remove(1L);
    simulation.run(Duration.ofSeconds(1));
    assertThat(link.hasEnded()).as("the link has ended").isTrue();
    assertThat(old).as("while B may start the write").isNotDone();
    assertWaitsFor(Cause.EXPIRY, 21_000);

    assertThat(outcome(old)).isEqualTo("GOOD");
    assertThat(a.proxy.waits()).isEmpty();
    b.writeGate.complete(null);
    simulation.run(Duration.ofSeconds(1));
    assertThat(writers).as("writers").containsExactly("A");
  }

  private void assertWaitsFor(Cause cause, long millis) {
    assertThat(a.proxy.waits())
        .singleElement()
        .satisfies(wait -> {
          assertThat(wait.array()).isEqualTo(Initiator.properties(BLOCK).identity());
          assertThat(wait.cause()).isEqualTo(cause);
          assertThat(wait.commands()).isOne();
          assertThat(wait.millis()).isBetween(millis, millis + 100);
        });
  }

  @Test
  void aCommandForADeadMasterEndsWithBusy() {
    assertEndsWithBusy(() -> view.remove(1L));
  }

  /** The head cannot rejoin until its commands have ended. */
  @Test
  void aHaltedHeadDoesNotWaitForTheMaster() {
    assertEndsWithBusy(() -> a.haltReason = Optional.of("its session has expired"));
  }

  private void assertEndsWithBusy(Runnable departure) {
    isProxyMode = true;
    Initiator host = a.host();
    b.writeGate = new CompletableFuture<>();
    CompletableFuture<String> old = write(host, WRITE, 1);
    departure.run();

    assertThat(outcome(old)).isEqualTo("BUSY");
    b.writeGate.complete(null);
    simulation.run(Duration.ofSeconds(1));
    assertThat(writers).as("writers").isEmpty();
  }

  /** Each long write waits for the command that its head has forwarded. */
  @Test
  void commandsForwardedInBothDirectionsDoNotWaitForLongWrites() {
    List<Initiator> all = List.of(a.host(), b.host(), a.host(), b.host());
    String longWrite = "8a 00 0000000000000000 00008800 00 00";
    byte[] data = new byte[17 << 20];
    link.stall(DELAY);

    List<CompletableFuture<String>> writes =
        List.of(
            write(all.get(0), WRITE, 1),
            write(all.get(1), "2a 00 00000006 00 0001 00", 1),
            send(all.get(2), longWrite, data),
            send(all.get(3), longWrite, data));

    assertThat(writes).map(this::outcome).containsOnly("GOOD");
  }

  @Test
  void aForwardedCommandThatLosesItsTurnIsReturned() {
    ScsiCommand visit = writeOfGuest(b, a.host());
    assertThat(visit.admitAsRangeOwner()).isEqualTo(SharedRanges.Visit.SERVED);

    assertReturnedDuringLongWrite(visit, b.host());
  }

  /** After a change of the master, forwarded writes can be in flight in both directions. */
  @Test
  void aWriteForAFormerMasterDoesNotWaitForALongWrite() {
    ScsiCommand write = writeOfGuest(a, b.host());
    isProxyMode = true; // From now on, only B uses the disk.

    assertReturnedDuringLongWrite(write, a.host());
  }

  private static ScsiCommand writeOfGuest(Head at, Initiator of) {
    ForwardedInitiatorSession guest =
        at.target.acceptForwardedSession(((InitiatorTargetNexus) of.nexus()).session(), false);
    byte[] cdb = HexFormat.of().parseHex(WRITE.replace(" ", ""));
    return guest.accept(Initiator.properties(BLOCK).identity(), cdb, 0);
  }

  private void assertReturnedDuringLongWrite(ScsiCommand write, Initiator host) {
    ScsiCommand longer = host.take("8a 00 0000000000000000 00008800 00 00");
    ByteBuffer piece = ByteBuffer.allocate(OversizedCommandSplitter.PIECE_BYTES);
    assertThat(outcome(begin(() -> longer.execute(piece, Initiator.UNTIMED_CALLER))))
        .isEqualTo(ScsiResult.GOOD);

    assertThat(
            outcome(
                begin(() -> write.execute(ByteBuffer.allocate(BLOCK), Initiator.UNTIMED_CALLER))))
        .isNull();
  }

  /** Head A does not know the size of the unit. */
  @Test
  void theMasterGetsNoPieceOfAnOutOfRangeWrite() {
    isProxyMode = true;
    Initiator host = a.host();
    byte[] data = new byte[17 << 20];

    assertThat(outcome(send(host, "8a 00 0000000000000801 00008800 00 00", data)))
        .isEqualTo("5/2100");
    assertThat(writers).isEmpty();
    assertThat(outcome(send(host, "8a 00 0000000000000800 00008800 00 00", data)))
        .isEqualTo("GOOD");
  }
}

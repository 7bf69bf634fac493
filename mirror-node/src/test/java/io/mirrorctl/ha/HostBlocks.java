package io.mirrorctl.ha;

import com.google.errorprone.annotations.FormatMethod;
import com.google.errorprone.annotations.FormatString;
import io.mirrorctl.cluster.SimulatedRanges;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.ClientLivenessCheck;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SharedRanges;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.dlm.simulation.Simulation;
import io.mirrorctl.node.targets.SimulatedUnit;
import io.mirrorctl.scsi.state.LunMasterAssignment;
import io.mirrorctl.scsi.state.LunRecord;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.Set;
import java.util.SplittableRandom;
import java.util.concurrent.Semaphore;
import java.util.function.IntConsumer;
import java.util.function.ToLongFunction;
import java.util.stream.Stream;

/**
 * One block for each of the {@link SimulatedHosts}, holding a sequence number, and the device
 * through which each head accesses the blocks. No acknowledged number may be lost or replaced by a
 * lower one, and no two heads may write in the same range.
 */
final class HostBlocks {
  static final int HOSTS = 3;

  private final Simulation simulation;
  private final SplittableRandom random;
  private final SimulatedArray array;
  private final ToLongFunction<LunRecord> numbers;
  private final boolean singleWriter;
  private boolean calm;

  /**
   * For each host, the last number that reached the disk, and the last number that the host knows
   * was written.
   */
  private final long[] landed = new long[HOSTS];

  private final long[] acknowledged = new long[HOSTS];

  private int reads;

  /** The number of requests that the head holding a range has executed for another head. */
  private int visits;

  /**
   * Creates the blocks.
   *
   * @param numbers supplies the sequence numbers that order records
   * @param singleWriter whether only the master writes to the array
   * @param calm whether only link faults are injected
   */
  HostBlocks(
      Simulation simulation,
      SimulatedArray array,
      ToLongFunction<LunRecord> numbers,
      boolean singleWriter,
      boolean calm) {
    this.simulation = simulation;
    this.random = simulation.random();
    this.array = array;
    this.numbers = numbers;
    this.singleWriter = singleWriter;
    this.calm = calm;
  }

  /** Stops injecting faults. */
  void stopFaults() {
    calm = true;
  }

  boolean isCalm() {
    return calm;
  }

  /** Records that the write of this number was acknowledged to the host. */
  void acknowledged(int host, long number) {
    check(landed[host] == number, "write %d of host %d is lost", number, host);
    acknowledged[host] = number;
  }

  /**
   * Records that the host read this number, with no write of its own since the last acknowledged
   * one.
   */
  void wasRead(int host, long number) {
    check(number == acknowledged[host], "host %d reads %d", host, number);
    reads++;
  }

  /**
   * Returns the counts if the run had no reads or no forwarded requests, and therefore did not test
   * them.
   */
  Optional<String> untried() {
    return reads > 0 && (singleWriter || visits > 0)
        ? Optional.empty()
        : Optional.of("%d reads, and %d visits".formatted(reads, visits));
  }

  /**
   * Returns the device of a head.
   *
   * @param slowWrites is notified of each host whose write is about to be delayed for seconds
   */
  BlockDevice disk(SimulatedHead head, IntConsumer slowWrites) {
    return new Disk(head, slowWrites);
  }

  private final class Disk extends ForwardingDevice implements SharedRanges {
    private final SimulatedHead head;
    private final IntConsumer slowWrites;

    /** One semaphore per host, which serializes a node's writes to the same block. */
    private final List<Semaphore> turns =
        Stream.generate(() -> new Semaphore(1, true)).limit(HOSTS).toList();

    private boolean isLate;

    Disk(SimulatedHead head, IntConsumer slowWrites) {
      super(new SimDisk("data", 1 << 20, SimulatedUnit.BLOCK));
      this.head = head;
      this.slowWrites = slowWrites;
    }

    @Override
    public void read(long offset, ByteBuffer into) throws IOException {
      ordered(
          offset,
          false,
          () -> {
            awaitLease();
            sleep(head.env, below(20));
            into.putLong(landed[host(offset)]).position(into.limit());
          });
    }

    @Override
    public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
      int host = host(offset);
      long number = from.getLong(from.position());
      boolean slow = !calm && random.nextInt(1500) == 0;
      if (slow) {
        slowWrites.accept(host);
      }
      sleep(head.env, below(slow ? 15_000 : isLate ? 100 : 5)); // Simulates the wait for its turn.
      isLate = false;
      ordered(offset, true, () -> write(host, number, below(slow ? 9000 : 20)));
    }

    /**
     * Runs a request under its range lock. If only the master writes, the array needs no range
     * locks and none is taken.
     */
    private void ordered(long offset, boolean writes, SimulatedRanges.Request request)
        throws IOException {
      if (singleWriter) {
        request.run();
      } else {
        head.ranges.ordered(offset, SimulatedUnit.BLOCK, writes, request);
      }
    }

    private void write(int host, long number, Duration takes) throws IOException {
      turns.get(host).acquireUninterruptibly();
      try {
        awaitLease();
        ClientLivenessCheck.check();
        checkRight();
        check(
            isAlone(host), "%s writes in the range of host %d while another head does", head, host);
        long version = numbers.applyAsLong(head.state.record());
        Await.uninterruptibly(
            array
                .write(head.node, head.incarnation(), range(host), version, takes)
                .thenRun(() -> land(host, number)),
            "writing");
      } finally {
        turns.get(host).release();
      }
    }

    private boolean isAlone(int host) {
      return array.inFlight().stream()
          .filter(write -> write.incarnation() != head.incarnation())
          .noneMatch(write -> write.range().equals(range(host)));
    }

    private void awaitLease() throws DeviceException {
      while (!head.membership.lease().isValid()) {
        if (head.isOver()) {
          throw new DeviceException(IoFailure.CLOSED, "this node is out of its cluster");
        }
        sleep(head.env, Duration.ofMillis(100));
      }
    }

    @Override
    public SharedRanges ranges() {
      return singleWriter ? SharedRanges.NONE : this;
    }

    @Override
    public boolean areElsewhere(long offset, long length) {
      return head.ranges.areElsewhere(offset, length);
    }

    @Override
    public Visit visit(long offset, long length, boolean writes) {
      Visit visit = head.ranges.visit(offset, length, writes);
      if (visit == Visit.REFUSED) {
        return visit;
      }
      visits++;
      // Pause the node just before the request starts, more often than would occur at random.
      if (!calm && random.nextInt(10) == 0) {
        simulation.after(Duration.ofMillis(1), head.node::pause);
        simulation.after(Duration.ofMillis(2600).plus(below(1000)), head.node::resume);
        isLate = true;
      }
      return visit;
    }

    @Override
    public void takeNext(long offset, long length) {
      head.ranges.takeNext(offset, length);
      check(!areElsewhere(offset, length), "%s goes on visiting a range that it is to take", head);
    }

    private static OptionalInt range(int host) {
      return OptionalInt.of(host / SimulatedRanges.BLOCKS);
    }

    private static int host(long offset) {
      return (int) (offset / SimulatedUnit.BLOCK);
    }

    /**
     * Checks the command against the record, which cannot change while the command is inside the
     * gate.
     */
    private void checkRight() {
      check(!head.state.isLost(), "%s writes, and what is reserved is lost", head);
      Optional<LunMasterAssignment.Master> master = head.state.record().roles().master();
      check(
          !singleWriter
              || master.equals(
                  Optional.of(new LunMasterAssignment.Master(head.number, head.incarnation()))),
          "%s writes, and the master is %s",
          head,
          master);
    }
  }

  private void land(int host, long number) {
    check(
        number >= acknowledged[host],
        "write %d of host %d lands behind %d",
        number,
        host,
        acknowledged[host]);
    landed[host] = number;
  }

  /** Fails the run if the condition is false, regardless of the calling thread. */
  @FormatMethod
  private void check(boolean holds, @FormatString String message, Object... args) {
    if (!holds) {
      var found = new AssertionError("%s: %s".formatted(simulation, message.formatted(args)));
      simulation.after(
          Duration.ZERO,
          () -> {
            throw found;
          });
    }
  }

  private Duration below(int millis) {
    return Duration.ofMillis(random.nextInt(millis));
  }

  static void sleep(Env env, Duration time) {
    try {
      env.sleep(time);
    } catch (InterruptedException e) {
      throw new AssertionError(e);
    }
  }
}

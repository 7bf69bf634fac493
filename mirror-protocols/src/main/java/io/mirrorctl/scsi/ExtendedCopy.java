package io.mirrorctl.scsi;

import static io.mirrorctl.scsi.Access.COPY;
import static io.mirrorctl.scsi.Access.NONE;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.ClientLease;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.CopyList;
import io.mirrorctl.scsi.protocol.CopyResults;
import io.mirrorctl.scsi.protocol.Refusal;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.Sense;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.NexusSession;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;

/**
 * Copies blocks between units, or inside one, without the initiator's help: between those that its
 * nexus sees, and no others.
 */
final class ExtendedCopy {
  static final List<Opcode> COMMANDS =
      List.of(
          Opcode.of(
                  "EXTENDED COPY(LID1)",
                  "83/00 0000000000000000 ffffffff 00 00",
                  COPY,
                  ExtendedCopy::copy)
              .taking(ExtendedCopy::listLength)
              .once()
              .atMaster(),
          Opcode.of(
                  "RECEIVE COPY STATUS(LID1)",
                  "84/00 ff 00000000000000 ffffffff 00 00",
                  NONE,
                  ExtendedCopy::status)
              .atMaster(),
          Opcode.of(
              "RECEIVE COPY OPERATING PARAMETERS",
              "84/03 ff 00000000000000 ffffffff 00 00",
              NONE,
              ExtendedCopy::parameters));

  private static final int LENGTH_AT = 10;
  private static final int LIST_ID_AT = 2;

  /** Longer lists are too long, whatever they say. */
  private static final int LONGEST_LIST = 64 << 10;

  private static final int PIECE_BYTES = 1 << 20;

  /**
   * COPY ABORTED: this initiator does not see a unit or a block, or this head does not serve it
   * now.
   */
  private static final Sense NOT_REACHABLE = new Sense(0xa, 0x0d02);

  /** COPY ABORTED: from the beginning again, it could copy what it has copied before. */
  private static final Sense GIVEN_UP = new Sense(0xa, 0x0000);

  private ExtendedCopy() {}

  private static long listLength(ScsiTask task) throws CheckCondition {
    long length = task.cdb().u32(LENGTH_AT);
    if (length > LONGEST_LIST) {
      throw new CheckCondition(Sense.LENGTH_ERROR);
    }
    return length;
  }

  /** A run of bytes to copy. */
  private record Run(LogicalUnit from, long fromAt, LogicalUnit to, long toAt, long length) {

    /** Whether it would write over what it has not read yet if it began at the beginning. */
    boolean isBackwards() {
      return from == to && toAt > fromAt && toAt < fromAt + length;
    }
  }

  private static ScsiResult copy(ScsiTask task) throws Refusal, IOException {
    ByteBuffer data = task.parameters();
    if (data.limit() == 0) {
      return ScsiResult.GOOD;
    }
    CopyList list = CopyList.read(data);
    List<Run> runs = new ArrayList<>();
    for (CopyList.Segment segment : list.segments()) {
      runs.add(run(task, list, segment));
    }
    CopyResults.Result result = task.unitNexus().copies().begin(list);
    boolean done = false;
    try {
      task.leave();
      for (Run run : runs) {
        copy(task, run, result);
        result.segmentDone();
      }
      done = true;
    } catch (CheckCondition e) {
      throw e;
    } catch (Refusal | ClientLease.OverException | OutOfMemoryError e) { // it would come again
      if (result.hasBegun()) {
        throw new CheckCondition(GIVEN_UP);
      }
      throw e;
    } finally {
      result.ended(done);
    }
    return ScsiResult.GOOD;
  }

  private static Run run(ScsiTask task, CopyList list, CopyList.Segment segment)
      throws CheckCondition {
    LogicalUnit from = unit(task, list, segment.from());
    LogicalUnit to = unit(task, list, segment.to());
    int counted = (segment.ofDestination() ? to : from).blockSize();
    long length = (long) segment.blocks() * counted;
    if (length % from.blockSize() != 0 || length % to.blockSize() != 0) {
      throw new CheckCondition(new Sense(0x5, 0x2600));
    }
    return new Run(
        from,
        offset(from, segment.firstFrom(), length),
        to,
        offset(to, segment.firstTo(), length),
        length);
  }

  private static LogicalUnit unit(ScsiTask task, CopyList list, int index) throws CheckCondition {
    if (index < list.units().size()) {
      long wanted = list.units().get(index);
      List<LogicalUnit> found =
          task.nexus().target().units().values().stream()
              .filter(unit -> unit.state().record().identity() == wanted)
              .distinct()
              .toList();
      if (found.size() == 1) {
        return found.getFirst();
      }
    }
    throw new CheckCondition(NOT_REACHABLE);
  }

  private static long offset(LogicalUnit unit, long first, long length) throws CheckCondition {
    long blocks = length / unit.blockSize();
    if (first < 0 || first > unit.blocks() || blocks > unit.blocks() - first) {
      throw new CheckCondition(NOT_REACHABLE);
    }
    return first * unit.blockSize();
  }

  private static void copy(ScsiTask task, Run run, CopyResults.Result result)
      throws Refusal, IOException {
    var units = new CopyUnits(task.nexus().session(), run.from(), run.to());
    BlockDevice source = run.from().device();
    BlockDevice destination = run.to().device();
    int longest =
        Math.min(
            PIECE_BYTES,
            Math.min(source.blockSizes().maximum(), destination.blockSizes().maximum()));
    ByteBuffer buffer = AlignedBuffers.shared().acquire(longest);
    try {
      for (long done = 0; done < run.length(); done += buffer.limit()) {
        task.checkGoesOn();
        int length = (int) Math.min(longest, run.length() - done);
        long at = run.isBackwards() ? run.length() - done - length : done;
        buffer.clear().limit(length);
        units.run(() -> {
          source.read(run.fromAt() + at, buffer);
          write(run.to(), run.toAt() + at, buffer.flip());
        });
        result.copied(length);
      }
    } finally {
      AlignedBuffers.shared().release(buffer);
    }
  }

  /** What is not there in a thin unit is not there in its copy. */
  private static void write(LogicalUnit to, long offset, ByteBuffer data) throws IOException {
    if (to.shape().thin() && WriteSame.isZeroes(data)) {
      to.device().writeZeroes(offset, data.limit(), WriteOption.NONE);
    } else {
      to.device().write(offset, data);
    }
  }

  private static ScsiResult status(ScsiTask task) throws CheckCondition {
    CopyResults.Result result =
        task.unitNexus()
            .copies()
            .find(task.cdb().u8(LIST_ID_AT))
            .orElseThrow(() -> new CheckCondition(Sense.inCdb(LIST_ID_AT)));
    return ScsiResult.of(result.encode(), task.cdb().u32(LENGTH_AT));
  }

  private static ScsiResult parameters(ScsiTask task) {
    byte[] types = {CopyList.BLOCK_TO_BLOCK, (byte) CopyList.IDENTIFICATION};
    ByteBuffer data = ByteBuffer.allocate(44 + types.length);
    data.putInt(0, data.limit() - Integer.BYTES);
    data.put(4, (byte) 1); // SNLID: a list needs no identifier
    data.putShort(8, (short) CopyList.MOST_UNITS).putShort(10, (short) CopyList.MOST_SEGMENTS);
    data.putInt(12, CopyList.MOST_BYTES);
    data.putInt(16, 0xffff * task.unit().blockSize()); // of a segment
    data.putShort(34, (short) CopyResults.MOST).put(36, (byte) CopyResults.MOST); // at once
    data.put(37, (byte) Integer.numberOfTrailingZeros(task.unit().blockSize()));
    data.put(43, (byte) types.length).put(44, types);
    return ScsiResult.of(data, task.cdb().u32(LENGTH_AT));
  }

  /**
   * The two units that a copy is about, which may be one. Each piece of the copy enters both, in
   * the order that all commands follow when they enter several units, and is judged by their
   * records as a read of the one and a write of the other.
   */
  private static final class CopyUnits {
    /** COPY ABORTED: a unit has refused or failed its part. */
    private static final Sense TARGET_FAILED = new Sense(0xa, 0x0d01);

    private static final UnitAttentions NOT_TOLD = new UnitAttentions();

    private final NexusSession who;
    private final LogicalUnit from;
    private final LogicalUnit to;

    CopyUnits(NexusSession who, LogicalUnit from, LogicalUnit to) {
      this.who = who;
      this.from = from;
      this.to = to;
    }

    /** A part of the copy. */
    @FunctionalInterface
    interface Piece {
      void run() throws IOException;
    }

    /**
     * Runs a piece while neither record changes.
     *
     * @throws CheckCondition if a unit does not let it happen
     */
    void run(Piece piece) throws Refusal, IOException {
      boolean fromFirst = from.shape().identity().compareTo(to.shape().identity()) <= 0;
      List<LogicalUnit> inOrder =
          from == to ? List.of(to) : fromFirst ? List.of(from, to) : List.of(to, from);
      var entered = new ArrayList<LogicalUnit>();
      try {
        for (LogicalUnit unit : inOrder) {
          LunRecord record = unit.state().enter();
          entered.add(unit);
          judge(record, unit, unit == to ? Access.WRITE : Access.READ);
        }
        piece.run();
      } catch (ClientLease.OverException e) {
        throw e;
      } catch (IOException e) {
        throw new CheckCondition(TARGET_FAILED);
      } catch (InterruptedException e) {
        throw Refusal.interrupted();
      } finally {
        entered.forEach(unit -> unit.state().leave());
      }
    }

    private void judge(LunRecord record, LogicalUnit unit, Access access) throws CheckCondition {
      if (unit.isElsewhere(record)
          || !unit.shownGroups().of(record, who.registrant().port()).state().isActive()) {
        throw new CheckCondition(NOT_REACHABLE);
      }
      try {
        Admission.check(record, access, unit.shape().readOnly(), who, NOT_TOLD);
      } catch (Refusal e) {
        throw new CheckCondition(TARGET_FAILED);
      }
    }
  }
}

package io.mirrorctl.scsi;

import static io.mirrorctl.scsi.CommandAccessType.COPY;
import static io.mirrorctl.scsi.CommandAccessType.NONE;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.ClientLivenessCheck;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.ExtendedCopyParameters;
import io.mirrorctl.scsi.protocol.ExtendedCopyResults;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.protocol.Sense;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.NexusSession;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;

/**
 * The EXTENDED COPY commands, which copy blocks between units or within one unit without
 * transferring them through the initiator. A copy can use only units that are visible to the
 * initiator.
 */
final class ExtendedCopy {
  static final List<ScsiCommandDefinition> COMMANDS =
      List.of(
          ScsiCommandDefinition.of(
                  "EXTENDED COPY(LID1)",
                  "83/00 0000000000000000 ffffffff 00 00",
                  COPY,
                  ExtendedCopy::copy)
              .withDataOut(ExtendedCopy::listLength)
              .nonIdempotent()
              .masterOnly(),
          ScsiCommandDefinition.of(
                  "RECEIVE COPY STATUS(LID1)",
                  "84/00 ff 00000000000000 ffffffff 00 00",
                  NONE,
                  ExtendedCopy::status)
              .masterOnly(),
          ScsiCommandDefinition.of(
              "RECEIVE COPY OPERATING PARAMETERS",
              "84/03 ff 00000000000000 ffffffff 00 00",
              NONE,
              ExtendedCopy::operatingParameters));

  private static final int LENGTH_OFFSET = 10;
  private static final int LIST_ID_OFFSET = 2;

  /**
   * The maximum length of a parameter list. Longer lists are rejected regardless of their content.
   */
  private static final int MAX_LIST_BYTES = 64 << 10;

  private static final int PIECE_BYTES = 1 << 20;

  /**
   * The COPY ABORTED sense for an unreachable unit or block. It is reported if the initiator cannot
   * see the unit, if a block is outside the unit, or if this head does not currently serve the
   * unit.
   */
  private static final Sense NOT_REACHABLE = new Sense(0xa, 0x0d02);

  /**
   * The COPY ABORTED sense for a copy that must not be retried, because a retry could read blocks
   * that the copy has already overwritten.
   */
  private static final Sense NOT_RETRYABLE = new Sense(0xa, 0x0000);

  private ExtendedCopy() {}

  private static long listLength(ScsiTask task) throws CheckCondition {
    long length = task.cdb().u32(LENGTH_OFFSET);
    if (length > MAX_LIST_BYTES) {
      throw new CheckCondition(Sense.LENGTH_ERROR);
    }
    return length;
  }

  /** A contiguous range of bytes to copy. */
  private record CopyRange(
      LogicalUnit from, long fromOffset, LogicalUnit to, long toOffset, long length) {

    /**
     * Returns whether copying in ascending order would overwrite source data that has not been read
     * yet.
     */
    boolean mustCopyBackwards() {
      return from == to && toOffset > fromOffset && toOffset < fromOffset + length;
    }
  }

  private static ScsiResult copy(ScsiTask task) throws ScsiStatusException, IOException {
    ByteBuffer data = task.parameters();
    if (data.limit() == 0) {
      return ScsiResult.GOOD;
    }
    ExtendedCopyParameters list = ExtendedCopyParameters.read(data);
    List<CopyRange> runs = new ArrayList<>();
    for (ExtendedCopyParameters.Segment segment : list.segments()) {
      runs.add(run(task, list, segment));
    }
    ExtendedCopyResults.Result result = task.unitNexus().copyResults().begin(list);
    boolean done = false;
    try {
      task.unlockRecord();
      for (CopyRange run : runs) {
        copy(task, run, result);
        result.segmentDone();
      }
      done = true;
    } catch (CheckCondition e) {
      throw e;
    } catch (ScsiStatusException | ClientLivenessCheck.ExpiredException | OutOfMemoryError e) {
      // These failures would cause the command to be retried.
      if (result.hasCopiedData()) {
        throw new CheckCondition(NOT_RETRYABLE);
      }
      throw e;
    } finally {
      result.finish(done);
    }
    return ScsiResult.GOOD;
  }

  private static CopyRange run(
      ScsiTask task, ExtendedCopyParameters list, ExtendedCopyParameters.Segment segment)
      throws CheckCondition {
    LogicalUnit from = unit(task, list, segment.from());
    LogicalUnit to = unit(task, list, segment.to());
    int blockSize = (segment.countsDestinationBlocks() ? to : from).blockSize();
    long length = (long) segment.blocks() * blockSize;
    if (length % from.blockSize() != 0 || length % to.blockSize() != 0) {
      throw new CheckCondition(new Sense(0x5, 0x2600));
    }
    return new CopyRange(
        from,
        offset(from, segment.sourceLba(), length),
        to,
        offset(to, segment.destinationLba(), length),
        length);
  }

  private static LogicalUnit unit(ScsiTask task, ExtendedCopyParameters list, int index)
      throws CheckCondition {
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

  private static void copy(ScsiTask task, CopyRange run, ExtendedCopyResults.Result result)
      throws ScsiStatusException, IOException {
    var units = new CopyUnits(task.nexus().session(), run.from(), run.to());
    BlockDevice source = run.from().device();
    BlockDevice destination = run.to().device();
    int maxPieceBytes =
        Math.min(
            PIECE_BYTES,
            Math.min(source.blockSizes().maximum(), destination.blockSizes().maximum()));
    ByteBuffer buffer = AlignedBuffers.shared().acquire(maxPieceBytes);
    try {
      for (long done = 0; done < run.length(); done += buffer.limit()) {
        task.checkNotAborted();
        int length = (int) Math.min(maxPieceBytes, run.length() - done);
        long at = run.mustCopyBackwards() ? run.length() - done - length : done;
        buffer.clear().limit(length);
        units.run(() -> {
          source.read(run.fromOffset() + at, buffer);
          write(run.to(), run.toOffset() + at, buffer.flip());
        });
        result.addCopiedBytes(length);
      }
    } finally {
      AlignedBuffers.shared().release(buffer);
    }
  }

  /**
   * Writes one buffer of copied data. On a thin-provisioned unit, the range is left unallocated if
   * the buffer contains only zeroes.
   */
  private static void write(LogicalUnit to, long offset, ByteBuffer data) throws IOException {
    if (to.properties().thin() && WriteSame.isZeroes(data)) {
      to.device().writeZeroes(offset, data.limit(), WriteOption.NONE);
    } else {
      to.device().write(offset, data);
    }
  }

  private static ScsiResult status(ScsiTask task) throws CheckCondition {
    ExtendedCopyResults.Result result =
        task.unitNexus()
            .copyResults()
            .find(task.cdb().u8(LIST_ID_OFFSET))
            .orElseThrow(() -> new CheckCondition(Sense.invalidCdbField(LIST_ID_OFFSET)));
    return ScsiResult.of(result.encode(), task.cdb().u32(LENGTH_OFFSET));
  }

  private static ScsiResult operatingParameters(ScsiTask task) {
    byte[] types = {
      ExtendedCopyParameters.BLOCK_TO_BLOCK, (byte) ExtendedCopyParameters.IDENTIFICATION
    };
    ByteBuffer data = ByteBuffer.allocate(44 + types.length);
    data.putInt(0, data.limit() - Integer.BYTES);
    data.put(4, (byte) 1); // SNLID: a list needs no identifier.
    data.putShort(8, (short) ExtendedCopyParameters.MAX_UNITS)
        .putShort(10, (short) ExtendedCopyParameters.MAX_SEGMENTS);
    data.putInt(12, ExtendedCopyParameters.MAX_BYTES);
    // The maximum segment length, followed by the maximum number of concurrent copies.
    data.putInt(16, 0xffff * task.unit().blockSize());
    data.putShort(34, (short) ExtendedCopyResults.MAX_RESULTS)
        .put(36, (byte) ExtendedCopyResults.MAX_RESULTS);
    data.put(37, (byte) Integer.numberOfTrailingZeros(task.unit().blockSize()));
    data.put(43, (byte) types.length).put(44, types);
    return ScsiResult.of(data, task.cdb().u32(LENGTH_OFFSET));
  }

  /**
   * The source and destination units of a copy, which may be the same unit. The copy proceeds in
   * steps, each of which copies one byte range (a {@link Piece}). During a step, the LUN records of
   * both units are locked against changes. To avoid deadlock, all commands lock LUN records in the
   * same order. A step runs only if the source's LUN record allows reading and the destination's
   * LUN record allows writing.
   */
  private static final class CopyUnits {
    /**
     * The COPY ABORTED sense data that is reported when the source or destination unit refuses or
     * fails a request.
     */
    private static final Sense TARGET_FAILED = new Sense(0xa, 0x0d01);

    private static final UnitAttentions NO_ATTENTIONS = new UnitAttentions();

    private final NexusSession session;
    private final LogicalUnit from;
    private final LogicalUnit to;

    CopyUnits(NexusSession session, LogicalUnit from, LogicalUnit to) {
      this.session = session;
      this.from = from;
      this.to = to;
    }

    /** One step of the copy, which transfers part of the data. */
    @FunctionalInterface
    interface Piece {
      void run() throws IOException;
    }

    /**
     * Runs one step of the copy while the LUN records of both units are locked against changes.
     *
     * @throws CheckCondition if a unit refuses the access
     */
    void run(Piece piece) throws ScsiStatusException, IOException {
      boolean fromFirst = from.properties().identity().compareTo(to.properties().identity()) <= 0;
      List<LogicalUnit> inOrder =
          from == to ? List.of(to) : fromFirst ? List.of(from, to) : List.of(to, from);
      var entered = new ArrayList<LogicalUnit>();
      try {
        for (LogicalUnit unit : inOrder) {
          LunRecord record = unit.state().enter();
          entered.add(unit);
          checkAccess(record, unit, unit == to ? CommandAccessType.WRITE : CommandAccessType.READ);
        }
        piece.run();
      } catch (ClientLivenessCheck.ExpiredException e) {
        throw e;
      } catch (IOException e) {
        throw new CheckCondition(TARGET_FAILED);
      } catch (InterruptedException e) {
        throw ScsiStatusException.interrupted();
      } finally {
        entered.forEach(unit -> unit.state().leave());
      }
    }

    private void checkAccess(LunRecord record, LogicalUnit unit, CommandAccessType access)
        throws CheckCondition {
      if (unit.mustForwardToMaster(record)
          || !unit.groupStates().groupOf(record, session.registrant().port()).state().isActive()) {
        throw new CheckCondition(NOT_REACHABLE);
      }
      try {
        ScsiCommandAdmissionChecks.check(
            record, access, unit.properties().readOnly(), session, NO_ATTENTIONS);
      } catch (ScsiStatusException e) {
        throw new CheckCondition(TARGET_FAILED);
      }
    }
  }
}

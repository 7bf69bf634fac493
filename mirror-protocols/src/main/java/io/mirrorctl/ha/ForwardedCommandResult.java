package io.mirrorctl.ha;

import static java.util.stream.Collectors.toUnmodifiableMap;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.block.SharedRanges.Visit;
import io.mirrorctl.net.ProtocolViolation;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.Map;
import org.jspecify.annotations.Nullable;

/**
 * The result of a forwarded command, as reported by the LUN's master head.
 *
 * @param status the SCSI status, or null if the initiator must confirm again that it is still
 *     waiting for the command
 * @param sense the sense data in the format that the initiator receives, or null if there is none
 * @param length the length of the data that was sent before this result
 * @param blocks the size of the logical unit in blocks, or 0 if the master does not report it
 * @param visit the outcome of a {@linkplain
 *     io.mirrorctl.scsi.LunMasterCommandForwarder.ForwardedCommand#targetsRangeOwner visit}, which
 *     is a command forwarded to the owner of a range. The value is null if the command was not a
 *     visit or the other head does not support visits
 */
record ForwardedCommandResult(
    @Nullable ScsiStatus status,
    @Nullable ByteBuffer sense,
    int length,
    long blocks,
    @Nullable Visit visit) {
  static final ForwardedCommandResult RETRY = new ForwardedCommandResult(null, null, 0, 0, null);

  /**
   * The replies that a head can give when it is asked to execute a command as the owner of the
   * affected blocks. Each reply is encoded on the wire as its position in this list, counted from
   * 1.
   */
  private static final ImmutableList<Visit> VISITS =
      ImmutableList.of(Visit.REFUSED, Visit.SERVED, Visit.LAST);

  private static final int RETRY_CODE = -2;
  private static final int MAX_SENSE_BYTES = 200;
  private static final Map<Integer, ScsiStatus> BY_CODE =
      Arrays.stream(ScsiStatus.values()).collect(toUnmodifiableMap(ScsiStatus::code, one -> one));

  static ForwardedCommandResult of(ScsiStatus status) {
    return new ForwardedCommandResult(status, null, 0, 0, null);
  }

  ForwardedCommandResult withBlocks(long newBlocks) {
    return new ForwardedCommandResult(status, sense, length, newBlocks, visit);
  }

  ForwardedCommandResult of(@Nullable Visit newVisit) {
    return new ForwardedCommandResult(status, sense, length, blocks, newVisit);
  }

  /** Reads a result from the buffer's current position. */
  static ForwardedCommandResult read(ByteBuffer from) throws ProtocolViolation {
    int code = from.getInt();
    int length = from.getInt();
    int senseBytes = from.getInt();
    if (code == RETRY_CODE) {
      from.position(from.position() + MAX_SENSE_BYTES + Long.BYTES);
      return RETRY.of(visit(from));
    }
    ScsiStatus status = BY_CODE.get(code);
    boolean hasSense = status == ScsiStatus.CHECK_CONDITION;
    if (status == null
        || length < 0
        || senseBytes < 0
        || senseBytes > MAX_SENSE_BYTES
        || hasSense != senseBytes > 0) {
      throw new ProtocolViolation(
          "invalid command result with status %d and %d bytes of sense"
              .formatted(code, senseBytes));
    }
    byte[] sense = new byte[senseBytes];
    int at = from.position();
    from.get(sense);
    long blocks = from.position(at + MAX_SENSE_BYTES).getLong();
    return new ForwardedCommandResult(
        status, hasSense ? ByteBuffer.wrap(sense) : null, length, blocks, visit(from));
  }

  private static @Nullable Visit visit(ByteBuffer from) throws ProtocolViolation {
    int number = from.getInt();
    if (number < 0 || number > VISITS.size()) {
      throw new ProtocolViolation("invalid visit outcome " + number);
    }
    return number == 0 ? null : VISITS.get(number - 1);
  }

  /** Writes this result at the buffer's current position. */
  void write(ByteBuffer into) {
    into.putInt(status == null ? RETRY_CODE : status.code()).putInt(length);
    into.putInt(sense == null ? 0 : sense.remaining());
    int at = into.position();
    if (sense != null) {
      into.put(sense.duplicate());
    }
    into.position(at + MAX_SENSE_BYTES).putLong(blocks).putInt(VISITS.indexOf(visit) + 1);
  }

  /**
   * Converts the result of a forwarded command into the {@code ScsiResult} that a local command
   * would return.
   *
   * @param dataBuffer a buffer from the shared pool that holds the returned data, or null if there
   *     is none
   */
  ScsiResult toScsi(@Nullable ByteBuffer dataBuffer) {
    boolean hasData = dataBuffer != null && length > 0;
    return new ScsiResult(
        status, sense, hasData ? dataBuffer.position(0).limit(length) : null, hasData);
  }
}

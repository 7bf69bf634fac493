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
 * How a command has ended at the master.
 *
 * @param status null if its initiator has to show anew that it counts on it
 * @param sense in the format that the initiator gets; null for none
 * @param length of the data that were sent before
 * @param blocks of the unit; 0 if the master does not say
 * @param visit what became of a {@linkplain io.mirrorctl.scsi.MasterPath.ForwardedCommand#isVisit
 *     visit}; null if the other head does not know of them, or it was none
 */
record GuestResult(
    @Nullable ScsiStatus status,
    @Nullable ByteBuffer sense,
    int length,
    long blocks,
    @Nullable Visit visit) {
  static final GuestResult AGAIN = new GuestResult(null, null, 0, 0, null);

  /** On the wire from 1 on. */
  private static final ImmutableList<Visit> VISITS =
      ImmutableList.of(Visit.REFUSED, Visit.SERVED, Visit.LAST);

  private static final int AGAIN_CODE = -2;
  private static final int LONGEST_SENSE = 200;
  private static final Map<Integer, ScsiStatus> BY_CODE =
      Arrays.stream(ScsiStatus.values()).collect(toUnmodifiableMap(ScsiStatus::code, one -> one));

  static GuestResult of(ScsiStatus status) {
    return new GuestResult(status, null, 0, 0, null);
  }

  GuestResult withBlocks(long now) {
    return new GuestResult(status, sense, length, now, visit);
  }

  GuestResult of(@Nullable Visit now) {
    return new GuestResult(status, sense, length, blocks, now);
  }

  /** Reads one by relative gets. */
  static GuestResult read(ByteBuffer from) throws ProtocolViolation {
    int code = from.getInt();
    int length = from.getInt();
    int senseBytes = from.getInt();
    if (code == AGAIN_CODE) {
      from.position(from.position() + LONGEST_SENSE + Long.BYTES);
      return AGAIN.of(visit(from));
    }
    ScsiStatus status = BY_CODE.get(code);
    boolean hasSense = status == ScsiStatus.CHECK_CONDITION;
    if (status == null
        || length < 0
        || senseBytes < 0
        || senseBytes > LONGEST_SENSE
        || hasSense != senseBytes > 0) {
      throw new ProtocolViolation(
          "the end of a command with status %d and %d bytes of sense".formatted(code, senseBytes));
    }
    byte[] sense = new byte[senseBytes];
    int at = from.position();
    from.get(sense);
    long blocks = from.position(at + LONGEST_SENSE).getLong();
    return new GuestResult(
        status, hasSense ? ByteBuffer.wrap(sense) : null, length, blocks, visit(from));
  }

  private static @Nullable Visit visit(ByteBuffer from) throws ProtocolViolation {
    int number = from.getInt();
    if (number < 0 || number > VISITS.size()) {
      throw new ProtocolViolation("a visit that ends with " + number);
    }
    return number == 0 ? null : VISITS.get(number - 1);
  }

  /** Writes it by relative puts. */
  void write(ByteBuffer into) {
    into.putInt(status == null ? AGAIN_CODE : status.code()).putInt(length);
    into.putInt(sense == null ? 0 : sense.remaining());
    int at = into.position();
    if (sense != null) {
      into.put(sense.duplicate());
    }
    into.position(at + LONGEST_SENSE).putLong(blocks).putInt(VISITS.indexOf(visit) + 1);
  }

  /**
   * As if the command had run here.
   *
   * @param room from the shared pool, with the data; null if there was none
   */
  ScsiResult toScsi(@Nullable ByteBuffer room) {
    boolean hasData = room != null && length > 0;
    return new ScsiResult(status, sense, hasData ? room.position(0).limit(length) : null, hasData);
  }
}

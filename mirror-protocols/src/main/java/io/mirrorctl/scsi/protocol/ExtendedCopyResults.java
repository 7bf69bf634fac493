package io.mirrorctl.scsi.protocol;

import java.nio.ByteBuffer;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;

/**
 * The results of the EXTENDED COPY commands that one I_T nexus has sent to one logical unit, keyed
 * by list identifier.
 *
 * <p>Threading: safe to call from any thread.
 */
public final class ExtendedCopyResults {
  /**
   * The maximum number of results that are kept. When this limit is reached, the oldest result is
   * discarded.
   */
  public static final int MAX_RESULTS = 16;

  private static final int TRANSFERRED_KIB = 1;

  private final Map<Integer, Result> results = new LinkedHashMap<>();

  /** The result of one copy, which may still be in progress. */
  public static final class Result {
    private static final int IN_PROGRESS = 0;
    private static final int DONE = 1;
    private static final int FAILED = 2;

    private volatile int state = IN_PROGRESS;
    private final AtomicInteger segments = new AtomicInteger();
    private final AtomicLong bytes = new AtomicLong();

    public void addCopiedBytes(int length) {
      bytes.addAndGet(length);
    }

    /** Returns whether any data has been copied. */
    public boolean hasCopiedData() {
      return bytes.get() > 0;
    }

    public void segmentDone() {
      segments.incrementAndGet();
    }

    public void finish(boolean succeeded) {
      state = succeeded ? DONE : FAILED;
    }

    /** Encodes the result as parameter data. */
    public ByteBuffer encode() {
      ByteBuffer data = ByteBuffer.allocate(12);
      data.putInt(data.limit() - Integer.BYTES).put((byte) state).putShort((short) segments.get());
      return data.put((byte) TRANSFERRED_KIB).putInt((int) (bytes.get() >> 10)).flip();
    }
  }

  /**
   * Registers a copy that is starting.
   *
   * @throws CheckCondition if a copy with the same identifier is in progress
   */
  public synchronized Result begin(ExtendedCopyParameters list) throws CheckCondition {
    var result = new Result();
    if (list.keepsResult()) {
      Result before = results.remove(list.id());
      if (before != null && before.state == Result.IN_PROGRESS) {
        results.put(list.id(), before);
        throw new CheckCondition(new Sense(0x5, 0x0016));
      }
      if (results.size() == MAX_RESULTS) {
        results.remove(results.keySet().iterator().next());
      }
      results.put(list.id(), result);
    }
    return result;
  }

  public synchronized Optional<Result> find(int id) {
    return Optional.ofNullable(results.get(id));
  }
}

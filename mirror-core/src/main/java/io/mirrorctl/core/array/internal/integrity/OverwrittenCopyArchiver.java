package io.mirrorctl.core.array.internal.integrity;

import io.mirrorctl.core.block.SectorRange;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.locks.ReentrantLock;
import org.jspecify.annotations.Nullable;

/**
 * A collector that archives copies of data before recovery overwrites them. The collector receives
 * each overwritten copy that might have been the correct one. The archive lets an operator restore
 * a copy if recovery chose wrongly. Recovery starts during assembly, before the archive is
 * available, so the earliest copies are buffered in memory.
 *
 * <p>Threading: any thread.
 */
public final class OverwrittenCopyArchiver {
  private static final System.Logger LOG =
      System.getLogger(OverwrittenCopyArchiver.class.getName());
  private static final int MAX_BACKLOG_BYTES = 4 << 20;

  /** One member's data for a range of the array. The member is identified by its device UUID. */
  public record Copy(UUID member, SectorRange range, ByteBuffer data) {}

  /** Durable storage for discarded copies. Calls do not overlap. */
  @FunctionalInterface
  public interface Archive {
    void store(Copy copy) throws IOException;
  }

  private final ReentrantLock lock = new ReentrantLock();
  private final List<Copy> backlog = new ArrayList<>();
  private long backlogBytes;
  private @Nullable Archive archive;

  OverwrittenCopyArchiver() {}

  /**
   * Sets the archive that receives all future copies, and sends it the copies that are buffered in
   * memory.
   */
  public void archiveTo(Archive destination) {
    lock.lock();
    try {
      archive = destination;
      backlog.forEach(this::add);
      backlog.clear();
    } finally {
      lock.unlock();
    }
  }

  /** Archives a copy. A failure is only logged, because it must not prevent the recovery. */
  void add(Copy copy) {
    lock.lock();
    try {
      if (archive != null) {
        archive.store(copy);
      } else if (backlogBytes < MAX_BACKLOG_BYTES) {
        backlogBytes += copy.data().remaining();
        backlog.add(
            new Copy(
                copy.member(),
                copy.range(),
                ByteBuffer.allocate(copy.data().remaining()).put(copy.data()).flip()));
      }
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "cannot save the discarded copy of sectors {0}: {1}",
          copy.range(),
          e.toString());
    } finally {
      lock.unlock();
    }
  }
}

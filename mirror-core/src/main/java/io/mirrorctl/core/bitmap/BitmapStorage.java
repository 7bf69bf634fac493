package io.mirrorctl.core.bitmap;

import java.io.IOException;
import java.util.List;
import java.util.OptionalLong;

/**
 * The storage for the bitmap pages of this node's slot. The storage also decides when bits may be
 * cleared. The array implements this interface.
 */
public interface BitmapStorage {

  /**
   * Writes the pages to every member that has a role and is not faulty. Returns when the pages are
   * durable on all members that have not failed. The pages may be written in any order. The array
   * handles member failures; an exception means that the pages are not durable.
   *
   * <p>A member that fails during this call may lack the new bits. After a crash, the failed member
   * appears to be in sync unless the other members' superblocks have recorded the failure. An
   * implementation must therefore provide one of two guarantees. The first guarantee is that the
   * superblocks record the failure before any data is written to the chunks of the new bits. The
   * second guarantee is that assembly and re-add load the bits from every member that appeared to
   * be in sync, not just from one member.
   *
   * <p>This method is never called concurrently. This method always runs on a thread of {@link
   * io.mirrorctl.core.env.Env#io}, and that thread is never interrupted. This method must not wait
   * for the bitmap. If a member failure requires bitmap updates, another thread makes the updates
   * after this method returns. If an implementation abandons a write to a failed member, newer data
   * may later overwrite the buffer of the abandoned write.
   */
  void writePages(List<BitmapPage> pages) throws IOException;

  /**
   * Flushes all data written so far on every member. May run concurrently with {@link #writePages}.
   * A member whose flush fails is marked faulty; an exception means that data may not be durable.
   */
  void flushMembers() throws IOException;

  /**
   * Returns the superblock's event count if bits may be cleared now, and empty otherwise. Bits may
   * be cleared only if every role in the array has an in-sync member.
   *
   * <p>The caller holds the bitmap's lock, so this method must neither block nor call the bitmap.
   */
  OptionalLong clearableAtEvents();
}

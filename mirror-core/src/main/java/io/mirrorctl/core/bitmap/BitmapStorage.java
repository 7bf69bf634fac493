package io.mirrorctl.core.bitmap;

import java.io.IOException;
import java.util.List;
import java.util.OptionalLong;

/**
 * The storage for the bitmap pages of this node's slot. The storage also decides when it is safe to
 * clear bits. The array implements this interface.
 */
public interface BitmapStorage {

  /**
   * Writes the pages to every member that has a role and is not faulty. Returns when the pages are
   * durable on all members that have not failed. The pages may be written in any order. The array
   * itself handles the failure of a member. This method throws an exception only if the pages are
   * not durable.
   *
   * <p>A member that fails during this call might lack the new bits. If the node crashes before the
   * superblocks record the failure, that member still appears to be in sync, but its bitmap is
   * incomplete. An implementation must guard against an incomplete bitmap in one of two ways. One
   * way is to record the failure in the superblocks before any data is written to the newly marked
   * chunks. The other way is to merge the bitmaps of all apparently in-sync members when assembling
   * the array or re-adding a disk.
   *
   * <p>This method is never called concurrently. It always runs on a thread of {@link
   * io.mirrorctl.core.env.Env#io}, and that thread is never interrupted. This method must not wait
   * for any operation of the {@link WriteIntentBitmap}. If a member failure requires bitmap
   * updates, another thread makes the updates after this method returns. An implementation is
   * allowed to stop waiting for a write to a failed member. In that case, the write's buffer might
   * be overwritten with newer data while the write is still in flight.
   */
  void writePages(List<BitmapPage> pages) throws IOException;

  /**
   * Flushes all data written so far on every member. This method can run concurrently with {@link
   * #writePages}. A member whose flush fails is marked faulty. An exception means that the data
   * might not be durable.
   */
  void flushMembers() throws IOException;

  /**
   * Returns the superblock's event count if bits may be cleared now, and empty otherwise. Bits may
   * be cleared only if every role in the array has an in-sync member.
   *
   * <p>The caller holds the bitmap's lock, so this method must neither block nor call any method of
   * the bitmap.
   */
  OptionalLong clearableAtEvents();
}

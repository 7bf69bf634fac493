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
   * Writes the pages to every member that has a role and is not faulty, and returns when the pages
   * are durable on all remaining members. The pages may be written in any order. The array handles
   * member failures; an exception means that the pages are not durable.
   *
   * <p>A member that fails during this call may lack the new bits. After a crash, that member
   * appears to be in sync unless the superblocks of the other members have recorded its failure. An
   * implementation must therefore provide one of two guarantees. The first is that the superblocks
   * record the failure before any data is written under the new bits. The second is that assembling
   * the array or re-adding the member loads the bits from every member that appeared to be in sync,
   * not just from one.
   *
   * <p>This method is never called concurrently, and always runs on a thread of {@link
   * io.mirrorctl.core.env.Env#io}, which is never interrupted. This method must not wait for the
   * bitmap. If a failed member requires bitmap updates, another thread performs them after this
   * method returns. If an implementation abandons a write to a failed member, the page buffer of
   * that write may later be overwritten with newer data.
   */
  void writePages(List<BitmapPage> pages) throws IOException;

  /**
   * Flushes all data written so far on every member. May run concurrently with {@link #writePages}.
   * A member whose flush fails is marked faulty; an exception means that data may not be durable.
   */
  void flushMembers() throws IOException;

  /**
   * Returns the superblock's event count if bits may be cleared now, and empty otherwise. Bits may
   * be cleared while every role of the array is in sync.
   *
   * <p>The caller holds the bitmap's lock, so this method must neither block nor call the bitmap.
   */
  OptionalLong clearableAtEvents();
}

package io.mirrorctl.core.bitmap;

import java.io.IOException;
import java.util.List;
import java.util.OptionalLong;

/**
 * The storage to which the pages of this node's slot are written, and which decides when bits may
 * be cleared. The array implements this interface.
 */
public interface BitmapStorage {

  /**
   * Writes the pages to every member that has a role and is not faulty, and returns when they are
   * durable on all remaining members. The pages may be written in any order. The array handles
   * member failures; an exception means that the pages are not durable.
   *
   * <p>A member that fails during this call may lack the new bits, and after a crash it appears to
   * be in sync until the superblocks of the other members record its failure. Therefore, either the
   * superblocks must record the failure before any data is written under these bits, or the node
   * that assembles the array or re-adds that member must load the bits from every member that
   * appeared to be in sync, not just from one.
   *
   * <p>This method is never called concurrently, and always runs on a thread of {@link
   * io.mirrorctl.core.env.Env#io}, which is never interrupted. It must not wait for the bitmap;
   * another thread performs any bitmap updates that a failed member requires, after this method
   * returns. An implementation that abandons I/O to a failed member may see the image of that I/O
   * overwritten with later data.
   */
  void writePages(List<BitmapPage> pages) throws IOException;

  /**
   * Flushes all data written so far on every member. May run concurrently with {@link #writePages}.
   * A member whose flush fails is marked faulty; an exception means that data may not be durable.
   */
  void flushMembers() throws IOException;

  /**
   * Returns the superblock's event count if bits may be cleared now, because every role of the
   * array is in sync. Otherwise returns empty.
   *
   * <p>Called with the bitmap's lock held, so it must neither block nor call the bitmap.
   */
  OptionalLong clearableAtEvents();
}

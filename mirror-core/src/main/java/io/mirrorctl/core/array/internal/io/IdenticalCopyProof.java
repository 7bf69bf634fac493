package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.block.SectorRange;
import java.io.IOException;
import java.nio.ByteBuffer;

/**
 * A source of proof that every in-sync member of a shared array holds the data that was read from
 * one of them. All ranges and buffers consist of whole checksum blocks.
 *
 * <p>Threading: any thread. Only {@link #prepare} blocks.
 */
public interface IdenticalCopyProof {
  /** Returns false if nothing can be proven at the moment. */
  boolean isAvailable();

  /** Returns whether {@link #prepare} has work to do for the range. */
  boolean needsPreparation(SectorRange blocks);

  /** Loads what a proof for the range needs, provided that this is cheap enough. */
  void prepare(SectorRange blocks) throws IOException;

  /** Returns whether {@link #proves} would currently accept an intact copy of the range. */
  boolean covers(SectorRange blocks);

  /** Returns whether all in-sync members hold the data, which has just been read. */
  boolean proves(long offset, ByteBuffer data);
}

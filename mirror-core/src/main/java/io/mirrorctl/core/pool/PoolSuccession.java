package io.mirrorctl.core.pool;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.UUID;
import java.util.stream.LongStream;

/**
 * Derives the UUID of a pool from that of the dead pool that it replaces. The UUID thus shows every
 * node that an operator has given the dead pool up, even after ZooKeeper has lost its data. Disks
 * store the result, so the derivation must not change.
 */
public final class PoolSuccession {
  /** A new disk can die too before the copies have been rebuilt. */
  private static final int MAX_GENERATIONS = 8;

  private PoolSuccession() {}

  /** Returns the UUID for a new pool at a path. A repeated command gets the same result. */
  public static UUID successorOf(UUID dead, String path) {
    return new UUID(
        hash(dead + " " + path).getMostSignificantBits(), next(dead.getLeastSignificantBits()));
  }

  /** Returns whether a pool has replaced another one, directly or through others. */
  public static boolean hasReplaced(UUID pool, UUID dead) {
    return LongStream.iterate(next(dead.getLeastSignificantBits()), PoolSuccession::next)
        .limit(MAX_GENERATIONS)
        .anyMatch(bits -> bits == pool.getLeastSignificantBits());
  }

  private static long next(long bits) {
    return hash(Long.toString(bits)).getLeastSignificantBits();
  }

  private static UUID hash(String text) {
    return UUID.nameUUIDFromBytes(text.getBytes(UTF_8));
  }
}

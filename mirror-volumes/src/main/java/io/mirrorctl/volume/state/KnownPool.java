package io.mirrorctl.volume.state;

import io.mirrorctl.core.pool.Pool;
import java.util.UUID;

/**
 * A pool that a host has been set up with, whether or not it is available.
 *
 * @param host the name of the host that stores the pool
 * @param name the name of the pool on that host
 */
public record KnownPool(String host, String name, Pool pool) {
  public UUID uuid() {
    return pool.uuid();
  }

  /** Returns {@code HOST:POOL}, which is how operators name the pool. */
  public String label() {
    return host + ":" + name;
  }
}

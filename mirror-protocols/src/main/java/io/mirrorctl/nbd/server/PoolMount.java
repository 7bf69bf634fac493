package io.mirrorctl.nbd.server;

import io.mirrorctl.core.block.LockFile;
import io.mirrorctl.core.block.OpenDirectory;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.PoolException;
import java.io.IOException;
import java.util.UUID;

/**
 * The directory that a server has found at its pool's path, with the state that is stored in it.
 * The state travels with the pool's disk, and is written through the open directory, so it never
 * ends up below an empty mount point.
 *
 * @param lock keeps other servers from serving the directory
 */
record PoolMount(
    OpenDirectory directory,
    LockFile lock,
    DiskFencingEnforcer fences,
    PoolOwnership ownership,
    PoolExports exports) {
  private static final String FENCES = ".mirrorctl-fences";
  static final String OWNER = ".mirrorctl-owner";

  /** Loads the state. The result owns the directory, but after a failure the caller still does. */
  static PoolMount load(OpenDirectory directory, UUID storageId, Env env) throws PoolException {
    LockFile lock = null;
    try {
      lock =
          LockFile.tryAcquire(directory.resolve(FENCES))
              .orElseThrow(() -> new IOException("another server serves it; stop that server"));
      var fences =
          DiskFencingEnforcer.loadForPool(
              directory.resolve(FENCES), storageId, env.ticker(), ServedPool.WAIT_TIMEOUT);
      var ownership = new PoolOwnership(directory.name(), directory.resolve(OWNER), fences, env);
      return new PoolMount(directory, lock, fences, ownership, new PoolExports(env));
    } catch (IOException e) {
      try {
        if (lock != null) {
          lock.close();
        }
      } catch (IOException closeFailure) {
        e.addSuppressed(closeFailure);
      }
      String why =
          String.valueOf(e.getMessage())
              .replace(directory.resolve("").toString(), directory.name().toString());
      throw new PoolException(
          PoolException.Reason.UNAVAILABLE,
          "pool %s is unavailable: %s".formatted(directory.name(), why),
          e);
    }
  }

  /** Ends all sessions, and releases the directory so that its file system can be unmounted. */
  void close() throws IOException, InterruptedException {
    fences.close();
    try (directory;
        lock) {
      exports.closeAll();
    }
  }
}

package io.mirrorctl.nbd.server;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.net.ConnectionWatchdog;
import io.mirrorctl.net.MultiConnectionReader;
import io.mirrorctl.net.PayloadMemoryLimiter;
import io.mirrorctl.net.ResourceUsageLimiter;
import io.mirrorctl.net.ServerConnectionSettings;
import java.nio.file.Path;
import java.util.Optional;

/**
 * The resources that all connections of one NBD server share.
 *
 * @param fences decides which clients may use the export; present only on a disk server
 * @param localSocket the private socket that the server offers to clients on its host
 */
record NbdServerContext(
    Env env,
    NbdServerConfig config,
    NbdExports exports,
    AlignedBuffers buffers,
    PayloadMemoryLimiter memoryLimiter,
    ResourceUsageLimiter extraThreads,
    ConnectionWatchdog watchdog,
    MultiConnectionReader sharedReader,
    Optional<DiskFencingEnforcer> fences,
    Optional<Path> localSocket,
    ShutdownAnnouncer shutdownAnnouncer) {

  /** Returns the access control of a disk, or that of the directory that a pool has now. */
  @Override
  public Optional<DiskFencingEnforcer> fences() {
    return exports.pool().map(ServedPool::fences).or(() -> fences);
  }

  /** Returns the resources and limits of a connection to the given device. */
  ServerConnectionSettings connectionSettings(BlockDevice device) {
    return new ServerConnectionSettings(
        env,
        watchdog,
        Optional.of(sharedReader.groupFor(device)),
        extraThreads,
        config.requestsPerConnection(),
        config.stallTimeout());
  }
}

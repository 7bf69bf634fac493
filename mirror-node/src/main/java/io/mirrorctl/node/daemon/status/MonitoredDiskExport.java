package io.mirrorctl.node.daemon.status;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.DiskServerHealthSource;
import io.mirrorctl.nbd.NbdTls;
import io.mirrorctl.node.daemon.Health;
import io.mirrorctl.node.daemon.health.DiskServerHealthMonitor;
import io.mirrorctl.node.daemon.meter.MeteredDevice;
import java.io.IOException;
import java.nio.file.Path;
import java.util.Optional;

/**
 * The disk that a disk server exports. This wrapper counts requests and reports the server's health
 * to nodes. The health report never blocks, so that a stalled disk cannot delay an NBD handshake.
 *
 * <p>Threading: any thread.
 */
public final class MonitoredDiskExport extends MeteredDevice implements DiskServerHealthSource {
  private final DiskServerHealthMonitor health;

  /** Starts monitoring the disk. Closing this object also closes the disk. */
  public MonitoredDiskExport(BlockDevice disk, Path stateFile, NbdTls tls, Env env) {
    super(disk, env.ticker());
    this.health = new DiskServerHealthMonitor(disk, stateFile, tls, env);
  }

  Health health() {
    return health.current();
  }

  @Override
  public Optional<String> checkPath() {
    return health.pathFault();
  }

  @Override
  public String hostReport() {
    return health.hostReport();
  }

  @Override
  public void close() throws IOException {
    health.close();
    super.close();
  }
}

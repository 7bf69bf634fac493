package io.mirrorctl.attach;

import com.google.common.io.MoreFiles;
import io.mirrorctl.core.block.LockFile;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.HostName;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.nbd.client.NbdExportInfoQuery;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;

/** Frees what remains of a snapshot's attachment after its device has been removed. */
public final class SnapshotRelease {
  private static final System.Logger LOG = System.getLogger(SnapshotRelease.class.getName());
  private static final Duration TIMEOUT = Duration.ofSeconds(10);
  private static final Duration POLL_INTERVAL = Duration.ofMillis(50);

  private SnapshotRelease() {}

  /**
   * Makes the node close a snapshot, so that it can be deleted immediately. After an aborted
   * attachment, the node would otherwise wait for a new worker. A node that does not respond closes
   * the snapshot later.
   */
  public static void closeExport(NbdUri export, Env env) throws IOException, InterruptedException {
    NbdClientConfig config = NbdClientConfig.DEFAULT.withRetryLimit(Duration.ZERO);
    var self =
        new ExclusiveClientAttachLock.Client(FirstNodeConnector.newClientId(env), HostName.local());
    long deadline = env.millis() + TIMEOUT.toMillis();
    while (env.millis() < deadline && exists(export, config, env)) {
      try {
        NbdDevice.attach(export, config, self, false, env).detach();
      } catch (IOException e) {
        LOG.log(Level.DEBUG, "the export is being closed, or its worker has not exited yet", e);
      }
      env.sleep(POLL_INTERVAL);
    }
  }

  private static boolean exists(NbdUri export, NbdClientConfig config, Env env) {
    try {
      return NbdExportInfoQuery.sizeBytes(export, config, env) > 0;
    } catch (IOException e) {
      return false;
    }
  }

  /**
   * Removes the directory of a snapshot that is not attached. Unlike the name of an array, that of
   * a snapshot is rarely used again, so nightly backups would accumulate directories.
   */
  static void removeDirectory(String name) {
    Path directory = AttachmentStateRecord.directory(name);
    try (LockFile lock = AttachmentStateRecord.tryLock(name).orElse(null)) {
      if (lock != null && !AttachmentStateRecord.exists(name)) {
        for (Path file : MoreFiles.listFiles(directory)) {
          Files.deleteIfExists(file);
        }
        Files.delete(directory);
      }
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "cannot remove " + directory, e);
    }
  }
}

package io.mirrorctl.attach;

import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;

/**
 * Waits for the attached block devices on this host to write back their cached data. A node or disk
 * server uses this class just before stopping, and a snapshot is preceded by it.
 */
public final class AttachmentWritebackWaiter {
  private static final System.Logger LOG =
      System.getLogger(AttachmentWritebackWaiter.class.getName());
  private static final Duration HEARTBEAT_TIMEOUT = Duration.ofSeconds(30);

  private AttachmentWritebackWaiter() {}

  /**
   * Waits until every attachment on this host has written back its cached data or has stalled.
   * Every attachment is asked to write back, because even an attachment that is not connected to
   * this process can depend on it. For example, an attachment might rely on this process for a
   * disk, an embedded ZooKeeper server or its next failover path.
   */
  public static void awaitWriteback(Env env) {
    List<String> names;
    try {
      names = AttachmentStateRecord.names();
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "only root can list the attachments of this host", e);
      return;
    }
    names.stream()
        .map(name -> CompletableFuture.runAsync(() -> awaitWriteback(name, env), env.ioOrHere()))
        .toList()
        .forEach(CompletableFuture::join);
  }

  /**
   * Waits a limited time for one attachment on this host to write back its cached data. The
   * attachment's process does the work, so a stuck writeback cannot block the caller.
   *
   * @return false if the writeback has not finished, or could not be requested
   */
  public static boolean writeBackWithin(String name, Duration limit, Env env)
      throws InterruptedException {
    Path socket = AttachmentStateRecord.directory(name).resolve(WritebackRequestSocket.NAME);
    try {
      return WritebackRequestSocket.requestWithin(socket, limit, env);
    } catch (IOException e) {
      LOG.log(Level.DEBUG, name + ": the attachment has exited, or runs an older release", e);
      return false;
    }
  }

  private static void awaitWriteback(String name, Env env) {
    Path socket = AttachmentStateRecord.directory(name).resolve(WritebackRequestSocket.NAME);
    try {
      if (AttachmentStateRecord.find(name).isEmpty()) {
        return;
      }
      LOG.log(Level.INFO, "{0}: waiting for the attachment to write back its data", name);
      if (!WritebackRequestSocket.request(socket, HEARTBEAT_TIMEOUT, env)) {
        LOG.log(
            Level.WARNING,
            "{0}: this server is stopping, but the attached device does not respond and "
                + "may still have cached writes; before you shut down the host, start this "
                + "server again and detach the array",
            name);
      }
    } catch (IOException e) {
      LOG.log(Level.DEBUG, name + ": the attachment has exited, or runs an older release", e);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }
}

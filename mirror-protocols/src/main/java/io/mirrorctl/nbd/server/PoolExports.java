package io.mirrorctl.nbd.server;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;

/**
 * The files of a served pool that are open, each with its export. A file is opened when a client
 * asks for it, and closed after it has been unused for a while.
 *
 * <p>Threading: any thread may look up exports. Calls that open or close the same file must not
 * overlap.
 */
final class PoolExports {
  /** How long an export without sessions stays open, so that a handshake can finish. */
  private static final Duration IDLE_TIMEOUT = Duration.ofSeconds(10);

  private static final System.Logger LOG = System.getLogger(PoolExports.class.getName());

  private record OpenFile(BlockDevice device, long requestedMillis) {}

  private final NbdExports exports = new NbdExports();
  private final Map<String, OpenFile> files = new ConcurrentHashMap<>();
  private final Env env;

  PoolExports(Env env) {
    this.env = env;
  }

  /** Returns the export of a file if the file is open, and postpones closing it. */
  Optional<Export> find(String file) {
    files.computeIfPresent(file, (_, open) -> new OpenFile(open.device(), env.millis()));
    return exports.find(file);
  }

  /** Exports a file, and takes ownership of its device. */
  void add(String file, BlockDevice device) {
    files.put(file, new OpenFile(device, env.millis()));
    exports.add(file, device, NbdExports.FENCED_DISK + device.name());
  }

  boolean hasSessions(String file) {
    return !exports.clients(file).isEmpty();
  }

  boolean hasSessions() {
    return files.keySet().stream().anyMatch(this::hasSessions);
  }

  /** Waits briefly for the sessions of clients that have already closed the file. */
  void awaitDisconnected(String file) {
    exports.awaitDisconnectedSessions(file);
  }

  /** Closes a file, unless it has a writer. Returns whether the file is closed. */
  boolean closeUnlessWritten(String file) throws InterruptedException {
    // This step excludes new writers atomically.
    if (!exports.allowWrites(file, false).isEmpty()) {
      return false;
    }
    close(file);
    return true;
  }

  /** Returns the files that no client has used recently. */
  List<String> idle() {
    return files.keySet().stream().filter(this::isIdle).toList();
  }

  boolean isIdle(String file) {
    OpenFile open = files.get(file);
    return open != null
        && env.millis() - open.requestedMillis() >= IDLE_TIMEOUT.toMillis()
        && !hasSessions(file);
  }

  /** Returns whether a file is open, and has been requested or used recently. */
  boolean isActive(String file) {
    return files.containsKey(file) && !isIdle(file);
  }

  /** Ends all sessions, and closes all files. */
  void closeAll() throws InterruptedException {
    for (String file : List.copyOf(files.keySet())) {
      close(file);
    }
  }

  private void close(String file) throws InterruptedException {
    var _ = exports.remove(file, Duration.ZERO);
    OpenFile open = files.remove(file);
    if (open != null) {
      try (BlockDevice device = open.device()) {
        device.flush();
      } catch (IOException e) {
        LOG.log(Level.WARNING, "cannot flush {0}: {1}", open.device().name(), e.getMessage());
      }
    }
  }
}

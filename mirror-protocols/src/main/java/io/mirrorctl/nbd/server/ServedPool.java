package io.mirrorctl.nbd.server;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.OpenDirectory;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.DirectoryPool;
import io.mirrorctl.core.pool.ImageFileName;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.core.pool.PoolException;
import io.mirrorctl.core.pool.PoolException.Reason;
import io.mirrorctl.core.pool.PoolMarker;
import io.mirrorctl.nbd.NodeIdentity;
import io.mirrorctl.nbd.PoolReply;
import io.mirrorctl.nbd.PoolRequest;
import java.io.Closeable;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.UnaryOperator;
import org.jspecify.annotations.Nullable;

/**
 * The pool that an {@link NbdServer} serves. This class executes the requests of nodes, and exports
 * each member file and each finished file of a snapshot under its name. Only unfenced nodes of the
 * owning cluster may change anything; all other clients can read.
 *
 * <p>The server keeps running while the pool is unavailable, and resumes when the marker returns.
 * Files that clients have open stay in use even if the directory is hidden or lazily unmounted, as
 * a served disk file does. Their sessions are ended only if the file system has failed.
 *
 * <p>Threading: thread-safe. If the file system hangs, a few threads block, and further requests
 * fail after a timeout.
 */
public final class ServedPool implements Closeable {
  private static final System.Logger LOG = System.getLogger(ServedPool.class.getName());

  /** The longest wait for another request, which is shorter than a client's handshake timeout. */
  static final Duration WAIT_TIMEOUT = Duration.ofSeconds(5);

  private final DirectoryPool pool;
  private final ServedImages images;
  private final String boot;
  private final UnaryOperator<BlockDevice> wrapper;
  private final Env env;
  private final DiskFencingEnforcer refusing;

  /** Held during each change, so that a fence can wait for the change. It is taken first. */
  private final ReentrantLock changeLock = new ReentrantLock(true);

  /** Held while the directory is examined, and while it or one of its files is opened or closed. */
  private final ReentrantLock mountLock = new ReentrantLock(true);

  private volatile @Nullable PoolMount mount;

  /** The files that are being renamed or removed, and must not be opened. */
  private final Set<String> withdrawn = ConcurrentHashMap.newKeySet();

  private volatile Runnable abortHandshakes = () -> {};
  private volatile Optional<String> unavailability = Optional.empty();
  private volatile boolean closed;

  /** A directory whose marker has just been checked, and the cluster that the marker names. */
  private record Checked(PoolMount mount, String cluster) {}

  private interface Action<T> {
    T run() throws IOException, InterruptedException;
  }

  /**
   * Creates an instance without accessing the pool.
   *
   * @param boot a text that changes when the host reboots
   * @param wrapper returns the device to export for an open file, and closes the file with it
   */
  public ServedPool(DirectoryPool pool, String boot, UnaryOperator<BlockDevice> wrapper, Env env) {
    this.pool = pool;
    this.images = new ServedImages(pool.images());
    this.boot = boot;
    this.wrapper = wrapper;
    this.env = env;
    this.refusing = DiskFencingEnforcer.withoutStorage(env.ticker());
  }

  /** Sets the action that ends all handshakes, which may refer to a directory that is given up. */
  void onMountReleased(Runnable action) {
    abortHandshakes = action;
  }

  DiskFencingEnforcer fences() {
    PoolMount current = mount;
    return current == null ? refusing : current.fences();
  }

  /** Returns why the pool was unavailable when it was last checked. This method does not block. */
  public Optional<String> unavailability() {
    return unavailability;
  }

  /**
   * Checks the marker, closes idle files, and releases a directory that is no longer the pool. The
   * server calls this method periodically.
   */
  public void maintain() throws PoolException, InterruptedException {
    var _ =
        holding(
            mountLock,
            () -> {
              try {
                check().mount().exports().closeIdle();
              } catch (PoolException _) {
                releaseIfUnused();
              }
              return true;
            });
  }

  private void releaseIfUnused() throws IOException, InterruptedException {
    PoolMount old = mount;
    if (old == null || !changeLock.tryLock()) {
      return;
    }
    try {
      if (!old.exports().hasSessions() || old.directory().hasFailed(PoolMarker.FILE_NAME)) {
        mount = null;
        old.fences().close();
        abortHandshakes.run();
        old.close();
      }
    } finally {
      changeLock.unlock();
    }
  }

  /** Checks that the pool is available, and logs a change of its availability. */
  private Checked check() throws PoolException, InterruptedException {
    return holding(
        mountLock,
        () -> {
          try {
            Checked checked = checkDirectory();
            if (unavailability.isPresent()) {
              LOG.log(Level.INFO, "pool {0} is available", pool.path());
            }
            unavailability = Optional.empty();
            return checked;
          } catch (PoolException e) {
            if (unavailability.isEmpty()) {
              LOG.log(Level.WARNING, "{0}", e.getMessage());
            }
            unavailability = Optional.of(String.valueOf(e.getMessage()));
            throw e;
          }
        });
  }

  private Checked checkDirectory() throws IOException {
    if (closed) {
      throw unavailable("its server is stopping");
    }
    OpenDirectory directory = pool.openDirectory();
    PoolMount current = mount;
    try {
      String cluster = pool.checkMarker(directory).cluster().orElseThrow();
      if (current == null) {
        String storage = boot + " " + pool.uuid() + " " + directory.identity();
        current = PoolMount.load(directory, UUID.nameUUIDFromBytes(storage.getBytes(UTF_8)), env);
        mount = current;
      } else if (!current.directory().isAtItsPath()) {
        throw unavailable(
            "a copy has replaced the directory whose files are in use; undo that change");
      }
      current.ownership().onMarkerRead(cluster);
      return new Checked(current, cluster);
    } finally {
      if (current == null || current.directory() != directory) {
        directory.close();
      }
    }
  }

  /** Returns the export of a file. The result is empty if the file cannot be opened. */
  Optional<Export> find(String name) {
    if (MemberFileName.tryParse(name).isEmpty() && ServedImages.exportedFile(name).isEmpty()) {
      return Optional.empty();
    }
    PoolMount current = mount;
    if (current != null && current.exports().hasSessions(name)) {
      return current.exports().find(name);
    }
    try {
      return holding(mountLock, () -> open(check().mount().exports(), name));
    } catch (PoolException e) {
      LOG.log(
          e.reason() == Reason.FAILED ? Level.WARNING : Level.DEBUG,
          "cannot export {0}: {1}",
          name,
          e.getMessage());
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
    return Optional.empty();
  }

  private Optional<Export> open(PoolExports exports, String file)
      throws IOException, InterruptedException {
    Optional<Export> open = exports.find(file);
    if (withdrawn.contains(file)
        || (open.isPresent()
            && (open.get().device().checkPath().isEmpty() || !exports.closeUnlessWritten(file)))) {
      return open;
    }
    Optional<ImageFileName> image = ServedImages.exportedFile(file);
    BlockDevice device =
        image.isPresent()
            ? images.open(image.get())
            : pool.open(MemberFileName.parse(file), new DeviceAccess.Exclusive());
    exports.add(file, wrapper.apply(device));
    return exports.find(file);
  }

  /** Returns the exports of all files that can be opened. */
  List<Export> all() {
    try {
      return holding(mountLock, pool::list).stream()
          .flatMap(file -> find(file.name().toString()).stream())
          .toList();
    } catch (PoolException e) {
      LOG.log(Level.DEBUG, "cannot list the exports: {0}", e.getMessage());
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
    return List.of();
  }

  /** Executes a request. */
  PoolReply execute(PoolRequest request) throws PoolException, InterruptedException {
    if (!request.pool().equals(pool.uuid())) {
      throw unavailable(
          "this server serves pool %s instead of %s; check the address"
              .formatted(pool.uuid(), request.pool()));
    }
    if (request.operation() instanceof PoolRequest.Supports) {
      return new PoolReply.Done();
    }
    if (request.operation() instanceof PoolRequest.Status) {
      if (request.node().isPresent()) {
        checkNode(check(), request.node().get());
      }
      return new PoolReply.Status(holding(mountLock, pool::status));
    }
    NodeIdentity node =
        request
            .node()
            .orElseThrow(() ->
                new PoolException(
                    Reason.NOT_OWNER,
                    "only the nodes of its cluster may change pool " + pool.path()));
    if (request.operation() instanceof PoolRequest.Claim(String cluster)) {
      claim(node, cluster);
      return new PoolReply.Done();
    }
    if (request.operation() instanceof PoolRequest.ImageOperation operation
        && ServedImages.changesNoFile(operation)) {
      checkNode(check(), node);
      return images.execute(operation, _ -> false);
    }
    fence(node, request.operation() instanceof PoolRequest.Fence(var all) ? all : Map.of());
    return holding(
        changeLock,
        () -> {
          // The node may have been fenced while it waited for the lock.
          Checked checked = check();
          checkNode(checked, node);
          return change(checked.mount().exports(), request.operation());
        });
  }

  private void checkNode(Checked checked, NodeIdentity node) throws PoolException {
    checked.mount().ownership().check(node, checked.cluster());
    if (checked.mount().fences().isFenced(node)) {
      throw new PoolException(
          Reason.FENCED,
          "%s is fenced in pool %s; the node must rejoin its cluster".formatted(node, pool.path()));
    }
  }

  /** Fences the departed nodes, and the earlier incarnations of the requesting node. */
  private void fence(NodeIdentity node, Map<Integer, Long> departed)
      throws PoolException, InterruptedException {
    Checked checked = check();
    checkNode(checked, node);
    try {
      checked.mount().fences().identify(node);
      checked.mount().fences().fence(node, node.peers(departed));
    } catch (DiskFencingEnforcer.RefusedException e) {
      checkNode(checked, node);
      throw new PoolException(Reason.INVALID, String.valueOf(e.getMessage()), e);
    } catch (IOException e) {
      throw failed(e);
    }
  }

  private void claim(NodeIdentity node, String cluster) throws PoolException, InterruptedException {
    checkName(cluster).mount().ownership().awaitQuietPeriod(node.cluster());
    var _ =
        holding(
            changeLock,
            () -> {
              checkName(cluster).mount().ownership().claim(cluster, node.cluster());
              return true;
            });
  }

  private Checked checkName(String cluster) throws PoolException, InterruptedException {
    Checked checked = check();
    if (!checked.cluster().equals(cluster)) {
      throw new PoolException(
          Reason.NOT_OWNER,
          "pool %s belongs to cluster %s; to move it to %s, adopt it with mirrorctl setup --pool DIRECTORY"
              .formatted(pool.path(), checked.cluster(), cluster));
    }
    return checked;
  }

  private PoolReply change(PoolExports exports, PoolRequest.Operation operation)
      throws IOException, InterruptedException {
    try {
      switch (operation) {
        case PoolRequest.Create(var file, var size) -> {
          pool.create(file, size);
          remeasure(exports, file);
        }
        case PoolRequest.Extend(var file, var size) -> {
          pool.extend(file, size);
          remeasure(exports, file);
        }
        case PoolRequest.Rename(var from, var to) -> {
          withdraw(exports, from, false);
          pool.rename(from, to);
        }
        case PoolRequest.RemovalTicket _ -> {
          return new PoolReply.Ticket(pool.removalTicket());
        }
        case PoolRequest.Remove(var file, var ticket) -> {
          withdraw(exports, file, true);
          pool.remove(file, ticket);
        }
        case PoolRequest.ImageOperation image -> {
          return images.execute(image, file -> tryWithdraw(exports, file, true));
        }
        case PoolRequest.Fence _,
            PoolRequest.Status _,
            PoolRequest.Supports _,
            PoolRequest.Claim _ -> {}
      }
      return new PoolReply.Done();
    } finally {
      withdrawn.clear();
    }
  }

  private void remeasure(PoolExports exports, MemberFileName file)
      throws PoolException, InterruptedException {
    var _ =
        holding(
            mountLock,
            () -> {
              Optional<Export> export = exports.find(file.toString());
              return export.isPresent() ? export.get().device().remeasure() : 0;
            });
  }

  /** Closes a file, and keeps it closed until the end of the change. */
  private boolean tryWithdraw(PoolExports exports, String file, boolean respectReaders)
      throws PoolException, InterruptedException {
    exports.awaitDisconnected(file);
    return holding(
        mountLock,
        () -> {
          withdrawn.add(file);
          return !(respectReaders && exports.hasSessions(file)) && exports.closeUnlessWritten(file);
        });
  }

  private void withdraw(PoolExports exports, MemberFileName file, boolean respectReaders)
      throws PoolException, InterruptedException {
    if (!tryWithdraw(exports, file.toString(), respectReaders)) {
      throw new PoolException(
          Reason.IN_USE,
          "a client has %s open; stop the array that uses it".formatted(pool.location(file)));
    }
  }

  private <T> T holding(ReentrantLock lock, Action<T> action)
      throws PoolException, InterruptedException {
    if (!lock.tryLock(WAIT_TIMEOUT.toNanos(), TimeUnit.NANOSECONDS)) {
      throw unavailable("its file system has not completed an earlier request; check its disk");
    }
    try {
      return action.run();
    } catch (PoolException e) {
      throw e;
    } catch (IOException e) {
      throw failed(e);
    } finally {
      lock.unlock();
    }
  }

  private PoolException failed(IOException e) {
    return new PoolException(
        Reason.FAILED, "pool %s: %s".formatted(pool.path(), e.getMessage()), e);
  }

  private PoolException unavailable(String why) {
    return new PoolException(
        Reason.UNAVAILABLE, "pool %s is unavailable: %s".formatted(pool.path(), why));
  }

  /** Flushes and closes the files. The server must have been closed first. */
  @Override
  public void close() throws IOException {
    closed = true;
    mountLock.lock();
    try {
      PoolMount last = mount;
      mount = null;
      if (last != null) {
        last.close();
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted while closing pool " + pool.path());
    } finally {
      mountLock.unlock();
    }
  }
}

package io.mirrorctl.nbd.server;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.OpenDirectory;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.BackgroundOpens;
import io.mirrorctl.core.pool.DirectoryPool;
import io.mirrorctl.core.pool.FileOpeningException;
import io.mirrorctl.core.pool.ImageFileName;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.core.pool.PoolActivity;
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
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Predicate;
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
 * <p>Threading: thread-safe. An operation waits only for earlier ones on the same files ({@link
 * PoolTurns}). It runs on a thread of its own, so that its client can be told to keep waiting. If
 * the file system hangs, a few threads block for each file, and further requests fail.
 */
public final class ServedPool implements Closeable {
  private static final System.Logger LOG = System.getLogger(ServedPool.class.getName());

  /** The longest wait for another request, which is shorter than a client's handshake timeout. */
  static final Duration WAIT_TIMEOUT = Duration.ofSeconds(5);

  /** The interval at which a waiting client learns that the pool is working. */
  private static final Duration SIGN_OF_LIFE = Duration.ofSeconds(2);

  private final DirectoryPool pool;
  private final ServedImages images;
  private final String boot;
  private final UnaryOperator<BlockDevice> wrapper;
  private final Env env;
  private final DiskFencingEnforcer refusing;

  private final PoolTurns turns;
  private final BackgroundOpens<Optional<Export>> opens;

  /** Held while the marker is checked, and while the directory is taken into use or released. */
  private final ReentrantLock mountLock = new ReentrantLock(true);

  /** Held during a listing, so that hung listings occupy only one thread. */
  private final ReentrantLock listingLock = new ReentrantLock(true);

  private volatile @Nullable PoolMount mount;

  private volatile Runnable abortHandshakes = () -> {};
  private volatile Optional<String> unavailability = Optional.empty();
  private volatile boolean closed;

  /** A directory whose marker has just been checked, and the cluster that the marker names. */
  private record Checked(PoolMount mount, String cluster) {}

  private interface Action<T> {
    T run() throws IOException, InterruptedException;
  }

  private interface TimedWait {
    /** Returns whether the wait has ended within the timeout. */
    boolean await(Duration timeout) throws InterruptedException;
  }

  /** The sender of a request. */
  interface Client {
    /**
     * Tells the client that the pool is working on its request.
     *
     * @throws IOException if the client has stopped waiting
     */
    void keepWaiting() throws IOException;
  }

  /**
   * Creates an instance without accessing the pool.
   *
   * @param boot a text that changes when the host reboots
   * @param wrapper returns the device to export for an open file, and closes the file with it
   */
  public ServedPool(DirectoryPool pool, String boot, UnaryOperator<BlockDevice> wrapper, Env env) {
    this.pool = pool;
    this.images = new ServedImages(pool);
    this.boot = boot;
    this.wrapper = wrapper;
    this.env = env;
    this.refusing = DiskFencingEnforcer.withoutStorage(env.ticker());
    this.turns = new PoolTurns(env);
    this.opens = new BackgroundOpens<>(pool, env);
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
   * Checks the marker, starts to close idle files, and releases a directory that is no longer the
   * pool. The server calls this method periodically.
   */
  public void maintain() throws PoolException, InterruptedException {
    var _ =
        holding(
            mountLock,
            () -> {
              try {
                closeIdle(check().mount().exports());
              } catch (PoolException _) {
                releaseIfUnused();
              }
              return true;
            });
  }

  private void closeIdle(PoolExports exports) {
    for (String file : exports.idle()) {
      if (turns.isUnused(file::equals)) {
        BackgroundTasks.onCompletion(
            Await.start(
                env::ioWhenPossible,
                inTurn(file, () -> exports.isIdle(file) && exports.closeUnlessWritten(file))),
            (_, failure) -> {
              if (failure != null) {
                LOG.log(Level.WARNING, "cannot close {0}: {1}", file, failure);
              }
            });
      }
    }
  }

  private void releaseIfUnused() throws IOException, InterruptedException {
    PoolMount old = mount;
    // An operation that is queued from now on checks the pool before it uses the mount.
    if (old != null
        && turns.isUnused(_ -> true)
        && (!old.exports().hasSessions() || old.directory().hasFailed(PoolMarker.FILE_NAME))) {
      mount = null;
      old.fences().close();
      abortHandshakes.run();
      old.close();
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
    pool.checkWorking();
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

  /**
   * Returns the export of a file. The result is empty if the file cannot be opened, or {@linkplain
   * #isOpening not yet}.
   */
  Optional<Export> find(String name) {
    if (MemberFileName.tryParse(name).isEmpty() && ServedImages.exportedFile(name).isEmpty()) {
      return Optional.empty();
    }
    PoolMount current = mount;
    if (current != null && current.exports().hasSessions(name)) {
      return current.exports().find(name);
    }
    try {
      var _ = check();
      return opens.open(
          name, () -> inTurn(name, () -> open(check().mount().exports(), name)).run());
    } catch (IOException e) {
      LOG.log(
          e instanceof FileOpeningException
                  || (e instanceof PoolException refusal && refusal.reason() != Reason.FAILED)
              ? Level.DEBUG
              : Level.WARNING,
          "cannot export {0}: {1}",
          name,
          e.getMessage());
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
    return Optional.empty();
  }

  /**
   * Returns whether a file for which {@link #find} has just returned nothing is worth waiting for.
   */
  boolean isOpening(String name) {
    if (opens.isOpening(name)) {
      return true;
    }
    // The file may have been opened since.
    PoolMount current = mount;
    return current != null && unavailability.isEmpty() && current.exports().isActive(name);
  }

  private Optional<Export> open(PoolExports exports, String file)
      throws IOException, InterruptedException {
    Optional<Export> open = exports.find(file);
    if (open.isPresent()
        && (open.get().device().checkPath().isEmpty() || !exports.closeUnlessWritten(file))) {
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
      return holding(listingLock, pool::list).stream()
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
  PoolReply execute(PoolRequest request, Client client) throws PoolException, InterruptedException {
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
      return new PoolReply.Status(holding(listingLock, pool::status));
    }
    NodeIdentity node =
        request
            .node()
            .orElseThrow(() ->
                new PoolException(
                    Reason.NOT_OWNER,
                    "only the nodes of its cluster may change pool " + pool.path()));
    if (request.operation() instanceof PoolRequest.Claim(String cluster)) {
      claim(node, cluster, client);
      return new PoolReply.Done();
    }
    return switch (request.operation()) {
      case PoolRequest.ActivateImage activate -> {
        checkNode(check(), node);
        yield images.execute(activate, _ -> false);
      }
      case PoolRequest.QueryProgress query -> query(query, node, client);
      case PoolRequest.QueryChanges query -> query(query, node, client);
      default -> change(request.operation(), node, client);
    };
  }

  private PoolReply query(PoolRequest.ImageOperation query, NodeIdentity node, Client client)
      throws PoolException, InterruptedException {
    checkNode(check(), node);
    // A query excludes only its own repetitions, which limits the threads.
    return run(
        turns.take(Set.of(query.toString()), Optional.empty()),
        client,
        () -> images.execute(query, _ -> false));
  }

  private PoolReply change(PoolRequest.Operation operation, NodeIdentity node, Client client)
      throws PoolException, InterruptedException {
    fence(node, operation instanceof PoolRequest.Fence(var all) ? all : Map.of(), client);
    return run(
        turns.take(files(operation), Optional.of(node)),
        client,
        () -> {
          // The node may have been fenced while it waited. A later fence waits for this change.
          Checked checked = check();
          checkNode(checked, node);
          return apply(checked.mount().exports(), operation);
        });
  }

  private static Set<String> files(PoolRequest.Operation operation) {
    return switch (operation) {
      case PoolRequest.Create create -> Set.of(create.file().toString());
      case PoolRequest.Extend extend -> Set.of(extend.file().toString());
      case PoolRequest.Remove remove -> Set.of(remove.file().toString());
      case PoolRequest.Rename(var from, var to) ->
          Set.copyOf(List.of(from.toString(), to.toString()));
      case PoolRequest.ImageOperation image -> ServedImages.files(image);
      case PoolRequest.Claim _ -> Set.of(PoolMount.OWNER);
      case PoolRequest.Fence _,
          PoolRequest.RemovalTicket _,
          PoolRequest.Status _,
          PoolRequest.Supports _ ->
          Set.of();
    };
  }

  private void checkNode(Checked checked, NodeIdentity node) throws PoolException {
    checked.mount().ownership().check(node, checked.cluster());
    if (checked.mount().fences().isFenced(node)) {
      throw new PoolException(
          Reason.FENCED,
          "%s is fenced in pool %s; the node must rejoin its cluster".formatted(node, pool.path()));
    }
  }

  /**
   * Fences the departed nodes, and the earlier incarnations of the requesting node. It then waits
   * for the changes that fenced nodes or an earlier owner have begun.
   */
  private void fence(NodeIdentity node, Map<Integer, Long> departed, Client client)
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
    Predicate<NodeIdentity> isExcluded =
        other ->
            !other.cluster().equals(node.cluster()) || checked.mount().fences().isFenced(other);
    await(timeout -> turns.awaitChanges(isExcluded, timeout), client);
  }

  private void claim(NodeIdentity node, String cluster, Client client)
      throws PoolException, InterruptedException {
    checkName(cluster).mount().ownership().awaitQuietPeriod(node.cluster());
    var _ =
        run(
            turns.take(files(new PoolRequest.Claim(cluster)), Optional.empty()),
            client,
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

  private PoolReply apply(PoolExports exports, PoolRequest.Operation operation)
      throws IOException, InterruptedException {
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
  }

  private static void remeasure(PoolExports exports, MemberFileName file) throws IOException {
    Optional<Export> export = exports.find(file.toString());
    if (export.isPresent()) {
      long _ = export.get().device().remeasure();
    }
  }

  /** Closes a file. The turn of the change keeps it from being opened again. */
  private static boolean tryWithdraw(PoolExports exports, String file, boolean respectReaders)
      throws InterruptedException {
    exports.awaitDisconnected(file);
    return !(respectReaders && exports.hasSessions(file)) && exports.closeUnlessWritten(file);
  }

  private void withdraw(PoolExports exports, MemberFileName file, boolean respectReaders)
      throws PoolException, InterruptedException {
    if (!tryWithdraw(exports, file.toString(), respectReaders)) {
      throw new PoolException(
          Reason.IN_USE,
          "a client has %s open; stop the array that uses it".formatted(pool.location(file)));
    }
  }

  /** Runs an action in its turn. Once it has begun, it continues even if the client leaves. */
  private <T> T run(PoolTurns.Turn turn, Client client, Action<T> action)
      throws PoolException, InterruptedException {
    CompletableFuture<T> result;
    try {
      await(turn::await, client);
      result = Await.start(env::ioWhenPossible, () -> perform(turn, action));
    } catch (PoolException | InterruptedException | RuntimeException | Error e) {
      turn.close();
      throw e;
    }
    await(timeout -> Await.completesWithin(result, timeout), client);
    try {
      return Await.join(result);
    } catch (PoolException e) {
      throw e;
    } catch (IOException e) {
      throw failed(e);
    }
  }

  /** Queues an action that has no client, and returns the task that must then run it. */
  private <T> Await.Task<T> inTurn(String file, Action<T> action) {
    PoolTurns.Turn turn = turns.take(Set.of(file), Optional.empty());
    return () ->
        perform(
            turn,
            () -> {
              await(turn::await, () -> {});
              return action.run();
            });
  }

  private <T> T perform(PoolTurns.Turn turn, Action<T> action) throws IOException {
    try (turn;
        Closeable _ = pool.activity().begin()) {
      return action.run();
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted while working in pool " + pool.path());
    }
  }

  /** Waits for as long as the pool is working and the client is waiting. */
  private void await(TimedWait end, Client client) throws PoolException, InterruptedException {
    long deadline = env.millis() + PoolActivity.LONGEST_OPERATION.toMillis();
    while (!end.await(SIGN_OF_LIFE)) {
      pool.checkWorking();
      if (closed) {
        throw unavailable("its server is stopping");
      }
      if (env.millis() >= deadline) {
        throw unavailable(
            "a request has not completed in %d minutes; check its disk and the kernel's log"
                .formatted(PoolActivity.LONGEST_OPERATION.toMinutes()));
      }
      try {
        client.keepWaiting();
      } catch (IOException e) {
        throw failed(e);
      }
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
    try {
      if (!turns.awaitAll(PoolActivity.LONGEST_OPERATION)) {
        throw unavailable("an earlier request has not completed; check its disk");
      }
      closeMount();
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted while closing pool " + pool.path());
    }
  }

  private void closeMount() throws IOException, InterruptedException {
    mountLock.lock();
    try {
      PoolMount last = mount;
      mount = null;
      if (last != null) {
        last.close();
      }
    } finally {
      mountLock.unlock();
    }
  }
}

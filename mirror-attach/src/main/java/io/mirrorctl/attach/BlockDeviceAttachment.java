package io.mirrorctl.attach;

import io.mirrorctl.attach.worker.DeviceDescriptors;
import io.mirrorctl.attach.worker.NativeFileDescriptor;
import io.mirrorctl.attach.worker.WorkerConfig;
import io.mirrorctl.core.block.LockFile;
import io.mirrorctl.core.block.PrivateFiles;
import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.Closeable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;

/**
 * An attachment that provides an array as a block device on this host.
 *
 * <p>The supervisor process creates, mounts and removes the device ({@link BlockDeviceBackend}). A
 * worker process serves the device's requests and can be replaced at any time ({@link
 * AttachWorkerSupervisor}).
 *
 * <p>If the supervisor is killed, the device fails, unless systemd keeps its descriptors for the
 * next supervisor ({@link AttachmentService}). All data that was synced is safely on the array. The
 * next attachment with the same name unmounts and removes a leftover device.
 *
 * <p>Threading: any thread.
 */
public final class BlockDeviceAttachment implements Closeable {
  private static final System.Logger LOG = System.getLogger(BlockDeviceAttachment.class.getName());

  /** The beginning of the message that an attachment logs while it cannot reach any node. */
  static final String WAITING_MESSAGE = "waits for a node";

  static final String SEE_LIST = "see mirrorctl attach --list";

  /**
   * The settings for an attachment.
   *
   * @param nodes the nodes through which the array can be reached, in the order in which they are
   *     tried
   * @param mountPoint the directory at which to mount the device
   * @param mountOptions the mount options, in the format of {@code mount -o}; may be empty
   * @param waitForNode whether to wait for a node if none can be reached
   * @param client the client ID, or empty for a {@linkplain FirstNodeConnector#newClientId new one}
   * @param sharing the options of a shared attachment, or empty for an exclusive one
   */
  public record Request(
      String array,
      List<NbdUri> nodes,
      NbdClientTls tls,
      BlockDeviceBackend via,
      Optional<Path> mountPoint,
      String mountOptions,
      boolean waitForNode,
      Optional<UUID> client,
      AttachmentOwner owner,
      Optional<SharedAttachOptions> sharing) {}

  private final String array;
  private final AttachmentHost host;
  private final LockFile lock;
  private final WorkerConfig config;
  private final AttachmentOwner owner;
  private final AttachedDevice device;
  private final AttachWorkerSupervisor supervisor;
  private final DetachProgress progress;
  private final Env env;

  /** The lock that is held while the device is being created or removed. */
  private final ReentrantLock lifecycleLock = new ReentrantLock();

  private final AtomicBoolean lossReported = new AtomicBoolean();

  /** The initial NBD connection, which reserves the array until the first worker takes over. */
  private Optional<NbdDevice> firstConnection = Optional.empty();

  private Closeable writebackSocket = () -> {};
  private volatile boolean closed;
  private volatile boolean aborted;
  private volatile boolean disconnecting;
  private volatile boolean detachAnnounced;

  /**
   * Creates an attachment without a device. It takes ownership of the lock.
   *
   * @param node the index of the node that the worker tries first
   */
  BlockDeviceAttachment(
      String array,
      WorkerConfig config,
      int node,
      AttachmentOwner owner,
      LockFile lock,
      AttachmentHost host) {
    this.array = array;
    this.config = config;
    this.owner = owner;
    this.lock = lock;
    this.host = host;
    env = host.env();
    var entry =
        new AttachmentStateRecord.ServiceEntry(
            AttachedDevice.thisProcess(), config.client().id(), owner);
    device =
        new AttachedDevice(
            array,
            config.fuse() ? BlockDeviceBackend.FUSE : BlockDeviceBackend.NBD,
            config.sharing().isPresent(),
            Optional.of(entry).filter(_ -> host.isService()),
            env);
    progress = new DetachProgress(device, env);
    var tracker = new AttachmentStateTracker(array, config.nodes(), node, device::onStateChanged);
    supervisor =
        new AttachWorkerSupervisor(host.worker(), config, tracker, new SupervisedDevice(), env);
  }

  private final class SupervisedDevice implements AttachWorkerSupervisor.Device {
    @Override
    public void resize(long bytes) {
      unlessBusy(() -> device.grow(bytes));
    }

    @Override
    public void onClosed() {
      onDeviceDisconnected();
    }

    @Override
    public List<Path> directories() throws IOException {
      Optional<Path> disk = device.path();
      return disk.isPresent() ? BlockDeviceBackend.mountDirectories(disk.get()) : List.of();
    }
  }

  /**
   * Takes over the device from a supervisor that has exited, without waiting for a worker or a
   * node. The attachment takes ownership of the descriptors.
   */
  void resume(AttachmentStateRecord recorded, DeviceDescriptors descriptors) {
    lifecycleLock.lock();
    try {
      host.add(this);
      device.onRecovered(recorded);
      supervisor.adopt(descriptors);
      listenForWritebackRequests();
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "{0}: stopping servers will not wait for this attachment; detach it first: {1}",
          array,
          e.getMessage());
    } finally {
      lifecycleLock.unlock();
    }
  }

  static Consumer<String> warnings(String array) {
    return text -> LOG.log(Level.WARNING, "{0}: {1}", array, text);
  }

  /**
   * Verifies that the array is not attached on this host.
   *
   * @param mountPoint the directory at which the array is to be mounted, if any
   * @param shared whether the array is to be attached as shared
   * @throws CommandException if the array is already attached; the message may include the command
   *     that mounts it at that directory
   */
  public static void checkNotAttached(String name, Optional<Path> mountPoint, boolean shared)
      throws IOException {
    Optional<AttachmentStateRecord> found =
        AttachmentStateRecord.find(name).filter(AttachmentStateRecord::isServed);
    if (found.isPresent()) {
      AttachmentStateRecord attached = found.get();
      String advice = SEE_LIST;
      if (attached.isSnapshot()) {
        throw new CommandException(
            ExitCode.FAILED,
            "%1$s: this host has already attached the snapshot; %2$s, or run mirrorctl detach %1$s first"
                .formatted(name, SEE_LIST));
      } else if (shared != attached.shared()) {
        advice =
            "its attachment is %s, which can change only if you detach it first"
                .formatted(attached.shared() ? "shared" : "exclusive");
      } else if (!shared // Only FileSystemMounter can tell whether a shared mount is safe.
          && mountPoint.isPresent()
          && attached.device().isPresent()
          && attached.mounts().isEmpty()) {
        String directory = ShellQuoter.quote(mountPoint.get().toString());
        advice = "to mount it: mount %s %s".formatted(attached.device().get(), directory);
      }
      throw alreadyAttached(name, advice);
    }
  }

  static CommandException alreadyAttached(String name, String advice) {
    return new CommandException(
        ExitCode.FAILED,
        "%s: this host has already attached the array; %s".formatted(name, advice));
  }

  /**
   * Creates the device, and mounts it if the request says so. If that fails, the caller must close
   * the attachment.
   *
   * @param connection the connection that reserves the array until the first worker takes over
   * @param onCreated receives the attachment before anything is created that needs cleanup
   */
  void setUp(Request request, NbdDevice connection, Consumer<BlockDeviceAttachment> onCreated)
      throws IOException {
    lifecycleLock.lock();
    try {
      firstConnection = Optional.of(connection);
      host.add(this);
      onCreated.accept(this);
      Path directory = AttachmentStateRecord.directory(array);
      Files.move(
          PrivateFiles.writeString(
              directory.resolve(AttachmentStateRecord.CONFIG_FILE + ".new"), config.encode()),
          directory.resolve(AttachmentStateRecord.CONFIG_FILE),
          StandardCopyOption.ATOMIC_MOVE);
      Path disk =
          request.via().create(directory, config.geometry(), fd -> serve(fd, connection), env);
      device.onCreated(disk);
      if (config.sharing().isPresent()) {
        request.via().checkUncached(disk);
      }
      listenForWritebackRequests();
      if (request.mountPoint().isPresent()) {
        FileSystemMounter.mount(request, disk);
      }
    } finally {
      lifecycleLock.unlock();
    }
  }

  private void serve(NativeFileDescriptor kernel, NbdDevice connection) throws IOException {
    Closeable cleanup = kernel;
    DeviceDescriptors descriptors;
    try {
      NativeFileDescriptor log = config.createLog();
      cleanup =
          () -> {
            kernel.close();
            log.close();
          };
      descriptors = DeviceDescriptors.create(kernel, log, config.fuse());
      cleanup = descriptors;
      host.store().add(clientId(), descriptors);
      cleanup = () -> {};
    } finally {
      cleanup.close();
    }
    Optional<Future<?>> keepAlive =
        config.sharing().map(access -> FirstNodeConnector.keepAlive(connection, access, env));
    try {
      supervisor.start(descriptors, connection::close);
      env.ioWhenPossible(host.store()::warnIfIncomplete);
    } catch (IOException e) {
      host.store().remove(clientId()); // Otherwise, the backend's cleanup would wait for a worker.
      throw e;
    } finally {
      keepAlive.ifPresent(task -> task.cancel(false));
    }
  }

  private void listenForWritebackRequests() throws IOException {
    if (config.isSnapshot()) {
      return; // No server has to wait for writes that are discarded anyway.
    }
    writebackSocket =
        WritebackRequestSocket.listen(
            AttachmentStateRecord.directory(array).resolve(WritebackRequestSocket.NAME),
            this::writeBack,
            progress::newWritebackCheck,
            env);
  }

  /** Runs an action unless the device is being created, synced or removed. */
  private void unlessBusy(Runnable action) {
    if (lifecycleLock.tryLock()) {
      try {
        if (!closed && !disconnecting) {
          action.run();
        }
      } finally {
        lifecycleLock.unlock();
      }
    }
  }

  /** Checks whether another program has disconnected the device or is using it for swap space. */
  void checkDevice(List<String> swapTable) {
    unlessBusy(() -> {
      if (device.isOwned()) {
        device.warnAboutSwap(swapTable);
      } else {
        onDeviceDisconnected();
      }
    });
  }

  private void onDeviceDisconnected() {
    if (device.path().isPresent() && !disconnecting && !lossReported.getAndSet(true)) {
      LOG.log(
          Level.ERROR,
          "{0}: another program has disconnected the device; to use the array again, run mirrorctl detach and then mirrorctl attach",
          array);
      if (AttachmentStateRecord.exists(array)) {
        device.unlink();
      }
      host.onDeviceLost(this);
    }
  }

  /**
   * Announces that {@link #close} is about to be called. After this announcement, a node or disk
   * server that is shutting down waits until the array is detached.
   */
  public void announceDetach() {
    detachAnnounced = true;
  }

  /** Returns a function that reports whether a detach that starts now deserves more time. */
  public BooleanSupplier newProgressCheck() {
    return progress.newDetachCheck();
  }

  /** Returns why a detach is waiting for programs, or an empty string if it is not. */
  public String detachObstacle() {
    return progress.obstacle();
  }

  /**
   * Writes back the device's cached data at the request of a server that is about to stop. If the
   * array is about to be detached, this method also waits for the detach, because unmounting writes
   * to the array.
   *
   * @return whether no error has occurred
   */
  private boolean writeBack() {
    long deadline = env.millis() + DetachProgress.DEVICE_BUSY_TIMEOUT.toMillis();
    try {
      boolean hostStopping;
      boolean synced = true;
      do {
        // A signal that was sent to both the server and this process may reach this process later.
        progress.pause();
        synced &= sync();
        hostStopping = AttachmentUnits.isHostStopping();
        // After a downgrade, no unit stops the attachments of the service.
        if (hostStopping && host.isService() && device.record().mounts().isEmpty()) {
          close();
        }
      } while (!isClosed() && (detachAnnounced || (env.millis() < deadline && hostStopping)));
      return synced;
    } catch (IOException e) {
      LOG.log(Level.WARNING, "{0}: the writeback has failed: {1}", array, e.getMessage());
      return false;
    }
  }

  private boolean sync() {
    lifecycleLock.lock();
    try {
      device.record().withoutLostDevice().sync();
      return true;
    } catch (IOException e) {
      LOG.log(Level.WARNING, "{0}: cannot write back cached data: {1}", array, e.getMessage());
      return false;
    } finally {
      lifecycleLock.unlock();
    }
  }

  public String array() {
    return array;
  }

  /** Returns the ID under which the nodes know this attachment. */
  public UUID clientId() {
    return config.client().id();
  }

  public AttachmentOwner owner() {
    return owner;
  }

  /** Returns the current state, without waiting for the device. */
  public AttachmentStateRecord record() {
    return device.record();
  }

  /**
   * Unmounts and detaches the array. This method waits for as long as the device is in use. When
   * this method returns, all written data is durable.
   */
  @Override
  public void close() throws IOException {
    lifecycleLock.lock();
    try {
      if (!closed) {
        closed = true;
        try {
          tearDown();
        } finally {
          release();
        }
      }
    } finally {
      lifecycleLock.unlock();
    }
  }

  /** Returns whether the attachment has been closed, for example after a failed start. */
  public boolean isClosed() {
    lifecycleLock.lock(); // Another thread may be closing the attachment.
    try {
      return closed;
    } finally {
      lifecycleLock.unlock();
    }
  }

  private void tearDown() throws IOException {
    if (!device.isListed()) {
      boolean _ = supervisor.detach();
      return;
    }
    AttachmentStateRecord attached = device.record().withoutLostDevice();
    progress.retryWhileBusy(() -> attached.unmount(warnings(array), env), this::whileBusy);
    disconnecting = true;
    progress.retryWhileBusy(() -> attached.disconnect(false, env), this::whileBusy);
    device.onRemoved();
    boolean flushed = supervisor.detach() || config.isSnapshot();
    if (!flushed || aborted) {
      throw new IOException(
          array
              + ": the final flush failed, so the last writes may have been lost; check the file system");
    }
    device.deleteFiles();
  }

  private void whileBusy() throws IOException {
    if (aborted) {
      throw new IOException(array + ": the device was aborted while it was being detached");
    }
    boolean _ = sync(); // Sync now, because the device may be aborted before it is free.
  }

  /**
   * Fails all current and future requests of the device, and discards the writes that have not been
   * flushed. This also ends a {@link #close} that is waiting. The device and its mounts remain for
   * an {@link AttachmentDetacher} to remove.
   */
  public void abort() throws IOException {
    aborted = true;
    disconnecting = true;
    host.store().remove(clientId());
    // Each of the two steps can wait for the other: a worker may hang, and the kernel's NBD client
    // may be blocked on the worker's socket.
    var stopped =
        Await.start(
            env.ioOrHere(),
            () -> {
              supervisor.close();
              return true;
            });
    try {
      if (!closed || device.isListed()) { // Otherwise, the files may belong to a later attachment.
        device.record().abort(env);
      }
      boolean _ = Await.join(stopped);
    } finally {
      lifecycleLock.lock();
      try {
        if (!closed) {
          closed = true;
          release();
        }
      } finally {
        lifecycleLock.unlock();
      }
    }
  }

  /** Frees everything that this process holds for the attachment. */
  private void release() throws IOException {
    disconnecting = true;
    try (var _ = lock;
        var _ = writebackSocket) {
      host.store().remove(clientId());
      device.abandon();
      supervisor.close();
      firstConnection.ifPresent(NbdDevice::detach);
    } finally {
      host.remove(this);
    }
  }
}

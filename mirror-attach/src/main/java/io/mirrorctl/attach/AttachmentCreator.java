package io.mirrorctl.attach;

import com.google.common.hash.Hashing;
import io.mirrorctl.attach.worker.AttachedDeviceGeometry;
import io.mirrorctl.attach.worker.UsableNodeFinder;
import io.mirrorctl.attach.worker.WorkerConfig;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.LockFile;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.Closeable;
import java.io.IOException;
import java.nio.file.Path;
import java.util.Optional;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;

/**
 * Creates attachments in this process. It locks the array's name on this host, removes what a
 * killed supervisor has left under that name, reserves the array, and sets up the device.
 */
public final class AttachmentCreator {
  private static final int MAX_ARRAY_NAME_LENGTH = 64;

  private AttachmentCreator() {}

  /**
   * Makes this process the supervisor of one array, which it attaches and, if the request says so,
   * mounts. The process exits if another program disconnects the device, because a disconnected
   * device returns only errors.
   *
   * @param onCreated a callback that receives the attachment before the setup creates anything that
   *     needs cleanup. Once the callback has the attachment, any thread may close the attachment;
   *     closing waits until the setup has finished
   * @throws CommandException if the array is already attached on this host or another one
   */
  public static BlockDeviceAttachment startAlone(
      BlockDeviceAttachment.Request request, Consumer<BlockDeviceAttachment> onCreated, Env env)
      throws IOException {
    var host =
        new AttachmentHost(
            false,
            workerSocket(request.array()),
            new SystemdDescriptorStore(Optional.empty()),
            _ -> Runtime.getRuntime().halt(ExitCode.FAILED.code()),
            env);
    return start(
        request, host, BlockDeviceAttachment.warnings(request.array()), () -> false, onCreated);
  }

  /**
   * Attaches an array; see {@link #startAlone}.
   *
   * @param notes receives each new reason to wait for a node
   * @param cancelled returns whether to stop waiting for a node
   */
  static BlockDeviceAttachment start(
      BlockDeviceAttachment.Request request,
      AttachmentHost host,
      Consumer<String> notes,
      BooleanSupplier cancelled,
      Consumer<BlockDeviceAttachment> onCreated)
      throws IOException {
    String name = request.array();
    Env env = host.env();
    Path _ = AttachmentStateRecord.createDirectory(name);
    LockFile lock = AttachmentStateRecord.tryLock(name).orElseThrow(() -> alreadyAttached(name));
    Closeable cleanup = lock;
    try {
      Optional<AttachmentStateRecord> leftover = AttachmentStateRecord.find(name);
      if (leftover.isPresent()) {
        if (!host.isService() && leftover.get().isServed()) {
          throw alreadyAttached(name); // The attach service is restarting.
        }
        leftover.get().unmount(BlockDeviceAttachment.warnings(name), env);
        leftover.get().disconnect(false, env);
        leftover.get().deleteFiles();
      }
      ExclusiveClientAttachLock.Client self = FirstNodeConnector.identify(request, env);
      UsableNodeFinder.Found<FirstNodeConnector.Connection> found =
          FirstNodeConnector.connect(request, self, notes, cancelled, env);
      WorkerConfig config = configure(request, self, found.connection());
      var attachment =
          new BlockDeviceAttachment(name, config, found.node(), request.owner(), lock, host);
      cleanup = attachment;
      attachment.setUp(request, found.connection().device(), onCreated);
      cleanup = () -> {};
      return attachment;
    } finally {
      cleanup.close();
    }
  }

  /** The name of a snapshot can be too long for the path of a socket. */
  private static Path workerSocket(String name) throws IOException {
    Path directory = AttachmentStateRecord.createDirectory(name);
    return name.length() <= MAX_ARRAY_NAME_LENGTH
        ? directory.resolve(WorkerProcess.SOCKET)
        : directory.resolveSibling("." + Hashing.farmHashFingerprint64().hashUnencodedChars(name));
  }

  private static WorkerConfig configure(
      BlockDeviceAttachment.Request request,
      ExclusiveClientAttachLock.Client self,
      FirstNodeConnector.Connection first) {
    NbdDevice connection = first.device();
    return new WorkerConfig(
        request.nodes(),
        request.tls(),
        self,
        first.sharing(),
        connection.description(),
        new AttachedDeviceGeometry(
            connection.sizeBytes(),
            connection.blockSizes().minimum(),
            connection.features().contains(DeviceFeature.DISCARD_ZEROES)),
        request.via() == BlockDeviceBackend.FUSE,
        Path.of("")); // The worker receives the log as a descriptor.
  }

  private static CommandException alreadyAttached(String name) {
    return BlockDeviceAttachment.alreadyAttached(name, BlockDeviceAttachment.SEE_LIST);
  }
}

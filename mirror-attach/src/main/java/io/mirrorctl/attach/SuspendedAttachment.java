package io.mirrorctl.attach;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.attach.worker.WorkerConfig;
import io.mirrorctl.core.block.LockFile;
import io.mirrorctl.core.block.SizeLimitedFileIo;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.failover.FailoverCodec;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.nio.file.AccessDeniedException;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/**
 * The record of what a rollback must restore on this host. It is written before anything stops, and
 * deleted when everything runs again, so that another command can continue after a killed one. Like
 * the attachment that it describes, it does not survive a reboot.
 *
 * @param uuid the array's UUID in the format of md
 * @param process the ID and start time of the command
 * @param device the attachment, unless there was none or it belonged to failover
 */
public record SuspendedAttachment(
    String array,
    String uuid,
    String process,
    long sinceMillis,
    Optional<Device> device,
    Optional<Failover> failover) {
  private static final String FILE = "suspended";

  /**
   * An attachment without failover.
   *
   * @param config the encoded {@link WorkerConfig}
   * @param unit the unit that had attached the array
   * @param services the active units that required the attachment or its mounts
   */
  public record Device(
      String config, Optional<String> unit, List<SavedMount> mounts, List<String> services) {
    /** Describes an attachment, without its services. */
    public static Device of(AttachmentStateRecord attached) throws IOException {
      String name = attached.name();
      Path config =
          AttachmentStateRecord.directory(name).resolve(AttachmentStateRecord.CONFIG_FILE);
      if (attached.device().isEmpty() || !attached.isAlive() || Files.notExists(config)) {
        throw new CommandException(
            ExitCode.FAILED,
            "%1$s: the attachment on this host could not be restored, because it has failed or belongs to an earlier release; first run mirrorctl detach %1$s"
                .formatted(name));
      }
      return new Device(
          Files.readString(config),
          AttachmentUnits.isUnitActive(name)
              ? Optional.of(AttachmentUnits.unitOf(name))
              : Optional.empty(),
          SavedMount.allOf(attached.device().get(), RequestedMounts.of(name)),
          List.of());
    }

    /** Returns the request for a device with the same settings, but a new client ID. */
    public BlockDeviceAttachment.Request request(String array) throws IOException {
      WorkerConfig worker = WorkerConfig.decode(config);
      return new BlockDeviceAttachment.Request(
          array,
          worker.nodes(),
          worker.tls(),
          worker.fuse() ? BlockDeviceBackend.FUSE : BlockDeviceBackend.NBD,
          Optional.empty(),
          "",
          false,
          Optional.empty(),
          AttachmentOwner.USER,
          worker.sharing().map(access -> new SharedAttachOptions(Optional.of(access.ioTimeout()))));
    }
  }

  /**
   * The earlier state of the array's failover.
   *
   * @param held whether this host was the holder
   */
  public record Failover(boolean paused, boolean held) {}

  /** Creates a record that belongs to this process. */
  public static SuspendedAttachment of(
      String array, String uuid, Optional<Device> device, Optional<Failover> failover, Env env) {
    return new SuspendedAttachment(
        array, uuid, AttachedDevice.thisProcess(), env.wallClock().millis(), device, failover);
  }

  private static Path file(String array) {
    return AttachmentStateRecord.directory(array).resolve(FILE);
  }

  /** Acquires the lock whose holder may write and delete an array's record. */
  public static LockFile lock(String array) throws IOException {
    Path _ = AttachmentStateRecord.createDirectory(array);
    return LockFile.tryAcquire(file(array))
        .orElseThrow(() ->
            new CommandException(
                ExitCode.PROTECTED,
                array
                    + ": another command on this host is rolling the volume back; wait until it has finished"));
  }

  /** Returns the record of an array, if it has one that this user may read. */
  public static Optional<SuspendedAttachment> find(String array) throws IOException {
    String text;
    try {
      text = Files.readString(file(array));
    } catch (NoSuchFileException | AccessDeniedException _) {
      return Optional.empty();
    }
    try {
      return Optional.of(FailoverCodec.decode(text, SuspendedAttachment.class));
    } catch (IOException e) {
      throw new CommandException(
          ExitCode.FAILED,
          "%s is damaged or belongs to a later release; to discard it, run mirrorctl detach %s"
              .formatted(file(array), array),
          e);
    }
  }

  /** Returns the readable records whose command has exited. */
  static List<SuspendedAttachment> abandoned() throws IOException {
    List<SuspendedAttachment> found = new ArrayList<>();
    List<String> arrays;
    try {
      arrays = AttachmentStateRecord.names();
    } catch (AccessDeniedException _) {
      return List.of();
    }
    for (String array : arrays) {
      try {
        find(array)
            .filter(one -> AttachmentStateRecord.running(one.process).isEmpty())
            .ifPresent(found::add);
      } catch (CommandException _) {
        // The next rollback reports the record, which must not hide the problems of other arrays.
      }
    }
    return List.copyOf(found);
  }

  /** Returns whether an array has a record, even a damaged one. */
  public static boolean exists(String array) {
    return Files.exists(file(array));
  }

  /** Deletes the record of a command that has exited, and returns whether there was one. */
  public static boolean discard(String array) throws IOException {
    if (!exists(array)) {
      return false;
    }
    try (var _ = lock(array)) {
      return Files.deleteIfExists(file(array));
    }
  }

  public void save() throws IOException {
    SizeLimitedFileIo.replace(file(array), FailoverCodec.encode(this).getBytes(UTF_8));
  }

  public void delete() throws IOException {
    Files.deleteIfExists(file(array));
  }
}

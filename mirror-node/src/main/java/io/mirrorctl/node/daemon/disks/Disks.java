package io.mirrorctl.node.daemon.disks;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.ReservationKey;
import io.mirrorctl.core.block.ReservedDisk;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.HostName;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockRead;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.NodeIdentity;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.nio.file.InvalidPathException;
import java.nio.file.Path;
import java.util.Optional;

/** Disks as users name them: a file, a block device or an NBD URL. */
public final class Disks {
  private static final String HOST = HostName.ours();

  /** A superblock, and each page of a bitmap, is written by itself. */
  private static final int LARGEST_MINIMUM = 4096;

  /** For servers whose certificates are signed by authorities that Java knows. */
  public static final Disks DEFAULT = new Disks(NbdClientTls.DEFAULT);

  private final NbdClientTls tls;
  private final String user;

  /**
   * @param tls for disks at {@code nbds://} URLs
   */
  public Disks(NbdClientTls tls) {
    this(tls, "mirrorctl");
  }

  /**
   * @param tls for disks at {@code nbds://} URLs
   * @param user what opens the disks, shown to clients that a disk server refuses meanwhile
   */
  public Disks(NbdClientTls tls, String user) {
    this.tls = tls;
    this.user = "%s (process %d on %s)".formatted(user, ProcessHandle.current().pid(), HOST);
  }

  /**
   * The name under which every command and every node knows the disk, whatever directory it was
   * typed in: a path is made absolute, a URL gets the form in which the device names itself.
   *
   * @throws IllegalArgumentException if the text names no disk
   */
  public static String name(String typed) {
    if (typed.isBlank()) {
      throw new IllegalArgumentException("the name of a disk is empty");
    }
    if (NbdUri.looksLike(typed)) {
      return NbdUri.parse(typed).toString();
    }
    try {
      return Path.of(typed).toAbsolutePath().normalize().toString();
    } catch (InvalidPathException e) {
      throw new IllegalArgumentException("\"%s\" is no path".formatted(typed), e);
    }
  }

  /**
   * Opens a disk. What the access says about other users holds for files and block devices, and for
   * exports of disk servers; others let anybody write to an NBD export.
   *
   * @param disk as {@link #name} returns it
   */
  public BlockDevice open(String disk, DeviceAccess access) throws IOException {
    if (NbdUri.looksLike(disk)) {
      return connect(disk, config().withReadOnly(access instanceof DeviceAccess.ReadOnly));
    }
    return FileDevice.open(path(disk), access);
  }

  /**
   * The same for a member of a shared array.
   *
   * @param self sent to servers, which refuse this identity once it is fenced
   */
  public BlockDevice open(String disk, DeviceAccess.SharedBy access, NodeIdentity self)
      throws IOException {
    if (NbdUri.looksLike(disk)) {
      return connect(disk, config().sharedBy(self));
    }
    return FileDevice.open(path(disk), access);
  }

  /**
   * The same with a disk that keeps dead nodes out itself: by a persistent reservation, or as a
   * disk server does.
   */
  public BlockDevice openReserved(String disk, NodeIdentity self) throws IOException {
    if (NbdUri.looksLike(disk)) {
      NbdDevice device = connect(disk, config().sharedBy(self));
      if (!device.knowsNodes()) {
        device.close();
        throw new CommandException(
            ExitCode.PROTECTED,
            ("%s: its server cannot fence dead nodes, which --fence reservations"
                    + " requires; export the disk with mirrorctl serve-disk")
                .formatted(disk));
      }
      return device;
    }
    var key = ReservationKey.of(self.cluster(), self.node(), self.incarnation());
    try {
      return ReservedDisk.open(path(disk), key, Env.system());
    } catch (DeviceException e) {
      if (e.failure() == IoFailure.NOT_SUPPORTED || e.failure() == IoFailure.BUSY) {
        throw new CommandException(ExitCode.PROTECTED, e.getMessage(), e);
      }
      throw e;
    }
  }

  /** The superblock of a disk, if it can be opened and has one. */
  public Optional<Superblock> superblock(String disk) {
    try (BlockDevice device = open(disk, new DeviceAccess.ReadOnly())) {
      return superblock(device);
    } catch (IOException e) {
      return Optional.empty();
    }
  }

  /** The superblock of an open disk, if it has one. */
  public static Optional<Superblock> superblock(BlockDevice device) throws IOException {
    return MemberMetadata.read(device).superblock() instanceof SuperblockRead.Valid(var own)
        ? Optional.of(own)
        : Optional.empty();
  }

  /** Names of files are bytes, of which a search may have found some that make no text. */
  private static Path path(String disk) throws IOException {
    try {
      return Path.of(disk);
    } catch (InvalidPathException e) {
      throw new IOException(
          ("%s contains characters that the current locale cannot represent; start the"
                  + " process with LC_ALL=C.UTF-8")
              .formatted(disk),
          e);
    }
  }

  private NbdClientConfig config() {
    return NbdClientConfig.DEFAULT.withTls(tls).as(user);
  }

  private static NbdDevice connect(String disk, NbdClientConfig config) throws IOException {
    NbdDevice device;
    try {
      device = NbdDevice.connect(NbdUri.parse(disk), config, Env.system());
    } catch (DeviceException e) {
      if (e.failure() == IoFailure.BUSY) {
        throw new CommandException(ExitCode.PROTECTED, e.getMessage(), e);
      }
      throw e;
    }
    int minimum = device.blockSizes().minimum();
    if (minimum > LARGEST_MINIMUM) {
      device.close();
      throw new IOException(
          ("%s: its server accepts no request below %d bytes, but md writes blocks of"
                  + " %d; configure the server to accept them (nbdkit: --filter=blocksize)")
              .formatted(disk, minimum, LARGEST_MINIMUM));
    }
    return device;
  }
}

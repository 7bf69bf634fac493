package io.mirrorctl.node.daemon.disks;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.ReservationFencedDisk;
import io.mirrorctl.core.block.ReservationKey;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.HostName;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockReadResult;
import io.mirrorctl.core.pool.FileOpeningException;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.core.pool.Pool;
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
import java.util.List;
import java.util.Optional;

/**
 * A factory that opens disks by the names that users give them. A name is the path of a file or
 * block device, or an NBD URL.
 */
public final class DiskOpener {
  private static final String HOST = HostName.local();

  /**
   * The upper limit for a disk's minimum I/O size. On a disk with a larger minimum I/O size, the
   * superblock and the bitmap pages could not be written individually.
   */
  private static final int MAX_MIN_REQUEST_BYTES = 4096;

  /** An opener that verifies the certificates of NBD servers against Java's default trust store. */
  public static final DiskOpener DEFAULT = new DiskOpener(NbdClientTls.DEFAULT);

  private final NbdClientTls tls;
  private final String clientDescription;
  private final DiskConnector connector;

  /** The pools in directories of this host, if the opener writes to no other member files. */
  private final Optional<List<Pool>> pools;

  /**
   * Creates an opener that identifies itself to disk servers as "mirrorctl".
   *
   * @param tls the TLS settings for disks at {@code nbds://} URLs
   */
  public DiskOpener(NbdClientTls tls) {
    this(tls, "mirrorctl");
  }

  /**
   * Creates an instance.
   *
   * @param tls the TLS settings for disks at {@code nbds://} URLs
   * @param clientDescription a description of the program that opens the disks. When a disk server
   *     refuses another client because the disk is in use, the server shows this description to
   *     that client
   */
  public DiskOpener(NbdClientTls tls, String clientDescription) {
    this(
        tls,
        "%s (process %d on %s)".formatted(clientDescription, ProcessHandle.current().pid(), HOST),
        DiskConnector.HOST,
        Optional.empty());
  }

  private DiskOpener(
      NbdClientTls tls,
      String clientDescription,
      DiskConnector connector,
      Optional<List<Pool>> pools) {
    this.connector = connector;
    this.tls = tls;
    this.clientDescription = clientDescription;
    this.pools = pools;
  }

  /**
   * Returns an opener that opens a local member file of a volume for writing only through one of
   * the given pools, which checks its marker. Any such file can still be inspected.
   */
  public DiskOpener through(DiskConnector disks, List<Pool> localPools) {
    return new DiskOpener(tls, clientDescription, disks, Optional.of(List.copyOf(localPools)));
  }

  /** Returns false for a local member file of a volume that is not in an available pool. */
  public boolean isAvailable(String disk) {
    try {
      Optional<Pool> pool = poolOf(disk);
      if (pool.isPresent()) {
        var _ = pool.get().list();
      }
      return true;
    } catch (IOException e) {
      return false;
    }
  }

  /** Returns the pool through which a disk is written, or empty if it needs none. */
  private Optional<Pool> poolOf(String disk) throws IOException {
    if (pools.isEmpty() || NbdUri.hasNbdScheme(disk) || !PoolFileNames.isPoolFile(disk)) {
      return Optional.empty();
    }
    MemberFileName file = PoolFileNames.of(disk).orElseThrow();
    return Optional.of(
        pools.get().stream()
            .filter(pool -> pool.location(file).equals(disk))
            .findFirst()
            .orElseThrow(() ->
                new IOException(
                    "%s is a file of a volume, but is not in an available pool; name it as HOST:POOL/FILE, or adopt its directory with mirrorctl setup --pool DIRECTORY"
                        .formatted(disk))));
  }

  private BlockDevice openLocal(String disk, DeviceAccess access) throws IOException {
    Optional<Pool> pool = access instanceof DeviceAccess.ReadOnly ? Optional.empty() : poolOf(disk);
    return pool.isPresent()
        ? pool.get().open(PoolFileNames.of(disk).orElseThrow(), access)
        : connector.open(path(disk), access);
  }

  /**
   * Returns the canonical name of a disk, which does not depend on the working directory. All
   * commands and nodes use this name. A path is made absolute, and a URL is converted to the form
   * in which the device reports its name.
   *
   * @throws IllegalArgumentException if the text is not a valid disk name
   */
  public static String canonicalName(String input) {
    if (input.isBlank()) {
      throw new IllegalArgumentException("the name of a disk is empty");
    }
    if (NbdUri.hasNbdScheme(input)) {
      return NbdUri.parse(input).toString();
    }
    try {
      return Path.of(input).toAbsolutePath().normalize().toString();
    } catch (InvalidPathException e) {
      throw new IllegalArgumentException("\"%s\" is not a valid path".formatted(input), e);
    }
  }

  /**
   * Opens a disk. The access mode limits what other processes are allowed to do with the disk. The
   * mode is enforced for files, block devices and the exports of mirrorctl disk servers.
   * Third-party NBD servers let any client write.
   *
   * @param disk the name as {@link #canonicalName} returns it
   */
  public BlockDevice open(String disk, DeviceAccess access) throws IOException {
    if (NbdUri.hasNbdScheme(disk)) {
      return connect(disk, config().withReadOnly(access instanceof DeviceAccess.ReadOnly));
    }
    return openLocal(disk, access);
  }

  /**
   * Opens a disk for reading, but does not wait for a file that its pool is slow to open.
   *
   * @throws FileOpeningException for such a file
   */
  BlockDevice probe(String disk) throws IOException {
    if (NbdUri.hasNbdScheme(disk)) {
      return connectOnce(disk, config().withReadOnly(true));
    }
    Optional<MemberFileName> file = PoolFileNames.of(disk);
    for (Pool pool : pools.orElse(List.of())) {
      if (file.isPresent() && pool.location(file.get()).equals(disk)) {
        pool.preload(file.get());
      }
    }
    return open(disk, new DeviceAccess.ReadOnly());
  }

  /**
   * Opens a member of a clustered array.
   *
   * @param self the node identity that is sent to disk servers; a server refuses an identity that
   *     has been fenced
   */
  public BlockDevice open(String disk, DeviceAccess.SharedBy access, NodeIdentity self)
      throws IOException {
    if (NbdUri.hasNbdScheme(disk)) {
      return connect(disk, config().withNode(self));
    }
    return openLocal(disk, access);
  }

  /**
   * Opens a member of a clustered array that uses storage fencing. The disk must support persistent
   * reservations or be exported by a disk server.
   */
  public BlockDevice openReserved(String disk, NodeIdentity self) throws IOException {
    if (NbdUri.hasNbdScheme(disk)) {
      BlockDevice device = connect(disk, config().withNode(self));
      if (!(device instanceof NbdDevice export && export.supportsFencing())) {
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
      return ReservationFencedDisk.open(path(disk), key, Env.system());
    } catch (DeviceException e) {
      if (e.failure() == IoFailure.NOT_SUPPORTED || e.failure() == IoFailure.BUSY) {
        throw new CommandException(ExitCode.PROTECTED, e.getMessage(), e);
      }
      throw e;
    }
  }

  /** Returns the superblock of a disk, if the disk can be opened and has one. */
  public Optional<Superblock> readSuperblock(String disk) {
    try (BlockDevice device = open(disk, new DeviceAccess.ReadOnly())) {
      return readSuperblock(device);
    } catch (IOException e) {
      return Optional.empty();
    }
  }

  /** Returns the superblock of an open disk, if it has one. */
  public static Optional<Superblock> readSuperblock(BlockDevice device) throws IOException {
    return MemberMetadata.read(device).superblock()
            instanceof SuperblockReadResult.Valid(var superblock)
        ? Optional.of(superblock)
        : Optional.empty();
  }

  /**
   * Converts a disk name to a path. The conversion can fail, because a disk scan can find file
   * names that the current locale cannot represent.
   */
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
    return NbdClientConfig.DEFAULT.withTls(tls).withUser(clientDescription);
  }

  private BlockDevice connect(String disk, NbdClientConfig config) throws IOException {
    return FileOpeningException.await(() -> connectOnce(disk, config), Env.system());
  }

  private BlockDevice connectOnce(String disk, NbdClientConfig config) throws IOException {
    BlockDevice device;
    try {
      device = connector.connect(NbdUri.parse(disk), config);
    } catch (DeviceException e) {
      if (e.failure() == IoFailure.BUSY) {
        throw new CommandException(ExitCode.PROTECTED, e.getMessage(), e);
      }
      throw e;
    }
    int minimum = device.blockSizes().minimum();
    if (minimum > MAX_MIN_REQUEST_BYTES) {
      device.close();
      throw new IOException(
          ("%s: its server rejects requests smaller than %d bytes, but md writes blocks"
                  + " of %d bytes; configure the server to accept smaller requests (nbdkit:"
                  + " --filter=blocksize)")
              .formatted(disk, minimum, MAX_MIN_REQUEST_BYTES));
    }
    return device;
  }
}

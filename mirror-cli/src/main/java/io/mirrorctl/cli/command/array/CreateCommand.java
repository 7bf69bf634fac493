package io.mirrorctl.cli.command.array;

import static com.google.common.base.Preconditions.checkArgument;
import static com.google.common.collect.ImmutableSortedSet.toImmutableSortedSet;
import static java.util.Comparator.naturalOrder;
import static java.util.Objects.requireNonNullElse;

import com.google.common.collect.ImmutableSortedSet;
import io.mirrorctl.cli.command.base.DiskSubcommand;
import io.mirrorctl.cli.command.base.SizeConverters;
import io.mirrorctl.cli.host.MdadmAutoAssemblyExclusion;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.array.ArrayCreation;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.HostName;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.MemberLayout;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockArrayName;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.SnapshotName;
import io.mirrorctl.node.daemon.VolumeChange;
import io.mirrorctl.node.daemon.VolumeCopy;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.daemon.disks.ConcurrentDiskAccessCheck;
import io.mirrorctl.node.daemon.disks.OpenDiskSet;
import io.mirrorctl.node.daemon.disks.PoolFileNames;
import java.io.IOException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.Set;
import java.util.stream.IntStream;
import org.jspecify.annotations.Nullable;
import picocli.CommandLine.Command;
import picocli.CommandLine.Model.OptionSpec;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

/** The {@code create} command, which creates a RAID1 array. */
@Command(
    name = "create",
    description = {
      "Create a volume in pools, or a RAID1 array on disks.",
      "Without disks, the node creates a volume of --size bytes in its pools. The volume reads as"
          + " zeroes, has checksums, and starts on all nodes, now and after a reboot.",
      "With --from, the volume gets the data of a snapshot or a disk image. An existing name is"
          + " refused, and an interrupted command leaves no volume. If too few pools can take a"
          + " copy, the volume starts degraded. The remaining rules apply to arrays on disks.",
      "The array has checksums. Disks that contain data or were members of an array are refused"
          + " with exit status 4, unless you specify --erase or --force.",
      "Only --start starts the array. Its members are synchronized when it is first"
          + " assembled, unless you specify --erase or --assume-clean."
    },
    footer = {
      "",
      "Example: mirrorctl create db --size 20G",
      "         mirrorctl create test --from db@monday",
      "         mirrorctl create vol0 /dev/sdb /dev/sdc",
      "         mirrorctl create vol0 /dev/sdb /dev/sdc --erase   (for used disks)",
      "         mirrorctl create vol0 missing /dev/sdc   (add the first disk later)",
      "         mirrorctl create vol0 /dev/sdb /dev/sdc --cluster lab --nodes 3"
    })
public final class CreateCommand extends DiskSubcommand {
  private static final int MAX_MEMBERS = 8;
  private static final String MISSING = "missing";

  /** The options of a volume, and those that only state what is true of every volume. */
  private static final Set<String> VOLUME_OPTIONS =
      Set.of(
          "--size",
          "--from",
          "--members",
          "--sector-size",
          "--coherent",
          "--dry-run",
          "--socket",
          "--start",
          "--checksums",
          "--verify-reads",
          "--assume-clean");

  private static final long MIN_CHUNK_BYTES = 4 << 10;
  private static final long MAX_CHUNK_BYTES = 2L << 30;

  @Parameters(
      index = "0",
      paramLabel = "NAME",
      description =
          "The name of the array. The superblocks store it as CLUSTER:NAME or HOST:NAME if"
              + " that fits. A long host name is truncated.")
  private String name;

  @Parameters(
      index = "1..*",
      arity = "0..*",
      paramLabel = "DISK",
      description =
          "The members, in role order: files, block devices, NBD URLs, or HOST:DISK for a"
              + " disk that setup has exported. The word missing"
              + " reserves a role for a disk that you add later. For a volume, HOST:POOL places one member in"
              + " that pool; by default, the pools with the most unpromised space are chosen.")
  private List<String> disks = List.of();

  @Option(
      names = "--from",
      paramLabel = "SOURCE",
      description =
          "Fill the volume from the snapshot VOLUME@NAME, an unused block device, or an image:"
              + " raw, qcow2, VMDK, VHD, VHDX or VDI, which may be compressed with gzip, xz, zstd or"
              + " bzip2. If both a snapshot and a file are named a@b, write ./a@b for the file. The"
              + " volume has the size of the source, unless --size is larger. For a backup from export --qcow2, name the newest file; its whole chain is verified first.")
  private @Nullable String source;

  @Option(
      names = "--members",
      paramLabel = "N",
      description = "The number of copies of a volume, from 1 to 8. Default: 2.")
  private @Nullable Integer copies;

  @Option(
      names = "--sector-size",
      converter = SizeConverters.SectorBytes.class,
      paramLabel = "N",
      description =
          "The sector size of a volume: 512 or 4096. Default: 512, unless a chosen pool is on a"
              + " disk with 4096-byte sectors. With --from, the default is that of the source.")
  private @Nullable Integer sectorSize;

  @Option(
      names = "--cluster",
      paramLabel = "NAME",
      description = "Create an array that the nodes of this cluster can use concurrently.")
  private String cluster;

  @Option(
      names = "--nodes",
      paramLabel = "N",
      description =
          "The maximum number of nodes that can use the array concurrently, from 2 to 256."
              + " Each node needs one bitmap slot. Default: 4, or at least 8 with --start.")
  private Integer nodes;

  @Option(
      names = "--bitmap",
      paramLabel = "KIND",
      description =
          "The type of write-intent bitmap: ${COMPLETION-CANDIDATES}. Without a bitmap,"
              + " every crash causes a full resync, and the array has no checksums. Default: clustered with --cluster, otherwise"
              + " internal.")
  private Bitmap bitmap;

  @Option(
      names = "--bitmap-chunk",
      paramLabel = "SIZE",
      description =
          "The amount of data that one bitmap bit covers, a power of two from 4K to 2G."
              + " Default: 64M, or more if the bitmap would not fit.")
  private ByteSize bitmapChunk;

  @Option(
      names = "--size",
      paramLabel = "SIZE",
      description =
          "The size of a volume, or the space to use on each disk. A number without a suffix (K, M, G or T) means"
              + " bytes, not KiB as in mdadm. With checksums, the size is rounded down to a multiple of 4K. Default for disks: max.")
  private ByteSize size = ByteSize.MAX;

  @Option(
      names = "--logical-block-size",
      converter = SizeConverters.SectorBytes.class,
      paramLabel = "N",
      description =
          "Set the sector size to 512, 1024, 2048 or 4096 bytes, and record it for Linux"
              + " too. Linux before 6.19 cannot assemble an array created with this option."
              + " Default: the largest sector size of the disks.")
  private int logicalBlock;

  @Option(
      names = "--spare",
      paramLabel = "DISK",
      description = "Add a spare disk, which replaces a member that fails.")
  private List<String> spares = List.of();

  @Option(
      names = "--write-mostly",
      paramLabel = "DISK",
      description =
          "Read from this member only if no other member is readable. mdadm does not create"
              + " clustered arrays with write-mostly members.")
  private List<String> writeMostly = List.of();

  @Option(
      names = "--bad-block-log",
      description =
          "Record unwritable sectors instead of failing the member. Only clustered arrays"
              + " need this option, because other arrays always have the log. Do not use it if"
              + " several hosts will share the array through Linux md.")
  private boolean badBlockLog;

  @Option(
      names = "--checksums",
      description =
          "Store a checksum of every block, even if that overwrites the end of a former array on"
              + " the disks. In all other cases, checksums are the default.")
  private boolean checksums;

  @Option(
      names = "--no-checksums",
      description =
          "Store no checksums, so that clients can receive silently corrupted data. Checksums use a"
              + " thousandth of each disk, and an array that fills its disks has no room for them"
              + " later.")
  private boolean noChecksums;

  @SuppressWarnings("UnusedVariable") // Scripts for earlier releases pass this option.
  @Option(
      names = "--verify-reads",
      paramLabel = "all|cached",
      description = "Has no effect, because every read is verified.")
  private @Nullable VerifyReads verifyReads;

  @Option(
      names = "--erase",
      description =
          "Fill the disks with zeroes, which destroys all their data and can take hours. The array"
              + " then needs no resync.")
  private boolean erase;

  @Option(
      names = "--assume-clean",
      description =
          "Skip the initial resync. Use this option only if the members are already"
              + " identical, for example all zeros. Former members keep their data.")
  private boolean assumeClean;

  @Option(
      names = "--force",
      description =
          "Use disks that contain data without erasing them. Former members keep their data; other"
              + " contents are destroyed, but the array shows their remains. For a clustered"
              + " array, also accept NBD servers that do not guarantee that all nodes see the same"
              + " data. With --from, copy the bytes of the source without decoding them, even"
              + " if it is in use, truncated or not a disk.")
  private boolean force;

  @Option(
      names = "--dry-run",
      description = "Run all checks and print the plan without writing anything.")
  private boolean dryRun;

  @Option(
      names = "--start",
      description =
          "Start the array on the local node, now and after a reboot. If the node is in a"
              + " cluster, the array is clustered and all nodes start it. Each node that"
              + " has not started it within 20 seconds is named in a note.")
  private boolean start;

  @Option(
      names = "--coherent",
      description =
          "With --start, serialize requests from different nodes to the same block. A LUN of"
              + " an active-active target needs this.")
  private boolean coherent;

  @Option(
      names = "--socket",
      paramLabel = "PATH",
      description = "The node's control socket. Default: $MIRRORCTL_SOCKET, or the standard path.")
  private Optional<Path> socket;

  /** The bitmap types, spelled as on the command line. */
  enum Bitmap {
    clustered(BitmapKind.CLUSTERED),
    internal(BitmapKind.INTERNAL),
    none(BitmapKind.NONE);

    final BitmapKind kind;

    Bitmap(BitmapKind kind) {
      this.kind = kind;
    }
  }

  /** Returns whether the size is a valid bitmap chunk size. */
  static boolean isValidChunkSize(ByteSize size) {
    return Long.bitCount(size.bytes()) == 1
        && size.bytes() >= MIN_CHUNK_BYTES
        && size.bytes() <= MAX_CHUNK_BYTES;
  }

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    List<String> pools = pools();
    if (pools.size() == disks.size()) {
      return createVolume(console, pools);
    }
    if (!pools.isEmpty()) {
      throw usage(
          "%s is a pool, and an array never mixes pools with disks; name only pools, or only disks",
          pools.getFirst());
    }
    if (source != null) {
      throw usage("--from creates a volume in pools, and not an array on disks; omit the disks");
    }
    if (copies != null || sectorSize != null) {
      throw usage(
          "--members and --sector-size apply to volumes; for an array on disks, list its members and use --logical-block-size");
    }
    return createOnDisks(console);
  }

  /** Returns the pools among the arguments. */
  private List<String> pools() throws IOException, InterruptedException {
    List<String> pools = new ArrayList<>();
    if (disks.stream().anyMatch(disk -> !disk.equals(MISSING) && PoolArguments.mayBePool(disk))) {
      PoolArguments known = PoolArguments.query(node(), disks);
      for (String disk : disks) {
        known.pool(disk).ifPresent(pools::add);
        known.checkKnown(disk);
      }
    }
    return pools;
  }

  private ExitCode createVolume(Console console, List<String> pools)
      throws IOException, InterruptedException {
    if (size.isMax() && source == null) {
      throw pools.isEmpty()
          ? usage(
              "Missing required parameter: DISK for an array on disks, or --size with a size such as 20G for a volume")
          : usage("a volume needs --size with a size such as 20G");
    }
    for (OptionSpec option : spec().commandLine().getParseResult().matchedOptions()) {
      boolean forcesImport = source != null && option.longestName().equals("--force");
      if (!option.inherited() && !forcesImport && !VOLUME_OPTIONS.contains(option.longestName())) {
        throw usage("%s applies to arrays on disks, and not to volumes", option.longestName());
      }
    }
    if (sectorSize != null && sectorSize == 0) {
      throw usage("--sector-size must be 512 or 4096");
    }
    int members = requireNonNullElse(copies, pools.isEmpty() ? 2 : pools.size());
    int sectorBytes = requireNonNullElse(sectorSize, 0);
    var creation = new VolumeCreation(node(), name, dryRun, console);
    if (source == null) {
      creation.create(
          parseArgument(() ->
              new VolumeChange.Create(name, size.bytes(), members, sectorBytes, pools, coherent)));
      return ExitCode.DONE;
    }
    String from = source;
    if (from.equals("-") || from.isEmpty()) {
      throw usage(
          "--from needs a snapshot or a file, and cannot read standard input, where an image that is cut short would go unnoticed; save the image to a file first");
    }
    if (!size.isMax() && size.bytes() == 0) {
      throw usage("--size must not be smaller than the source");
    }
    long bytes = size.isMax() ? 0 : size.bytes();
    VolumeCopy.Target target =
        parseArgument(
            () -> new VolumeCopy.Target(name, bytes, members, sectorBytes, pools, coherent));
    if (creation.meansSnapshot(from)) {
      creation.cloneSnapshot(
          new VolumeCopy.Clone(target, parseArgument(() -> SnapshotName.parse(from))));
    } else {
      creation.importImage(target, Path.of(from), force);
    }
    return ExitCode.DONE;
  }

  private ExitCode createOnDisks(Console console) throws IOException, InterruptedException {
    Optional<StartAfterCreateOption> starter =
        start
            ? Optional.of(StartAfterCreateOption.prepare(node(), array(name), console))
            : Optional.empty();
    starter.ifPresent(this::adoptCluster);
    BitmapKind kind = bitmapKind();
    checkSizes(kind);
    checkChecksums(kind);
    checkCoherent(kind);
    List<String> typed = disks.stream().filter(disk -> !disk.equals(MISSING)).toList();
    if (typed.isEmpty()) {
      throw usage("an array needs at least one disk; specify a disk in addition to %s", MISSING);
    }
    List<String> members = disks(typed);
    List<String> allTyped = new ArrayList<>(typed);
    allTyped.addAll(spares);
    List<String> all = distinctDisks(allTyped);
    if (all.stream().anyMatch(PoolFileNames::isPoolFile)) {
      throw usage("a file in a pool belongs to a volume; use other disks, or create a volume");
    }
    List<String> writeMostlyDisks = disks(writeMostly);
    for (int i = 0; i < writeMostlyDisks.size(); i++) {
      if (!members.contains(writeMostlyDisks.get(i))) {
        throw usage("--write-mostly %s: the disk must be one of the members", writeMostly.get(i));
      }
    }
    CommandOutputReport report;
    boolean sparesFormerData = false;
    var mdadm = MdadmAutoAssemblyExclusion.local(console);
    boolean claimable = all.stream().anyMatch(MdadmAutoAssemblyExclusion::isBlockDevice);
    try (OpenDiskSet open = OpenDiskSet.openForOverwrite(disks(), all)) {
      List<BlockDevice> devices = open.devices();
      if (kind == BitmapKind.CLUSTERED && !force) {
        ConcurrentDiskAccessCheck.check(devices);
      }
      var request =
          new ArrayCreation.Request(
              superblockName(kind),
              devices.subList(0, members.size()),
              missingRoles(),
              devices.subList(members.size(), devices.size()),
              writeMostlyDisks.stream().map(open::named).toList(),
              kind,
              nodes == null ? MemberLayout.DEFAULT_NODES : nodes,
              kind == BitmapKind.CLUSTERED ? cluster : "",
              bitmapChunk == null ? 0 : bitmapChunk.bytes(),
              size.isMax() ? 0 : size.bytes() / SectorRange.SECTOR_BYTES,
              assumeClean,
              force,
              badBlockLog,
              logicalBlock);
      if (!noChecksums && kind != BitmapKind.NONE) {
        request = request.withChecksums(Checksums.Verify.ALL);
        if (!checksums && !erase) {
          request = ArrayCreation.sparingFormerData(request);
          sparesFormerData = request.checksums().isEmpty();
        }
      }
      var plan = ArrayCreation.plan(request, erase, Env.system());
      if (!dryRun) {
        if (claimable) {
          // Closing a disk makes udev run mdadm, so the exclusion must exist by then.
          mdadm.exclude(plan.setUuid(), kind == BitmapKind.CLUSTERED);
        }
        try (var progress = console.progress("erasure", plan.erasedBytes(), Env.system())) {
          plan.overwrite(progress::update);
        }
      }
      report = ArrayCreationReportBuilder.of(name, request, plan, !dryRun);
    }
    if (starter.isPresent() && !dryRun) {
      ClusterWideCheck.Result others =
          starter.get().start(all, !missingRoles().isEmpty(), coherent, console);
      if (claimable) {
        mdadm.updateInitramfsOrDefer();
      }
      report =
          CommandOutputReport.builder()
              .addAll(report)
              .data("started", true)
              .addAll(others.data())
              .line(
                  "%s: started%s, now and after a reboot"
                      .formatted(name, kind == BitmapKind.CLUSTERED ? others.where() : ""))
              .build();
    }
    console.print(report);
    if (sparesFormerData) {
      console.note(
          "the array gets no checksums, because they would overwrite data of the former array on these disks; if you do not need that data, create the array with --erase");
    }
    if (disks.size() == 1) {
      console.note("an array of one member has no redundancy until you add a second member");
    } else if (members.size() == 1) {
      console.note(
          "nothing is mirrored until you add a disk: mirrorctl add %s DISK",
          ShellQuoter.quote(name));
    }
    return ExitCode.DONE;
  }

  @Override
  protected NodeClient node() {
    return socket.map(path -> new NodeClient(path.toAbsolutePath(), work())).orElseGet(super::node);
  }

  /**
   * Makes the new array clustered if the node is in a cluster, unless another bitmap type was
   * requested.
   */
  private void adoptCluster(StartAfterCreateOption starter) {
    Optional<String> nodeCluster = starter.topology().cluster();
    if (cluster != null && !nodeCluster.equals(Optional.of(cluster))) {
      throw usage(
          "the node is not in cluster %s, so it could not start the array; omit --cluster or --start",
          cluster);
    }
    if (nodeCluster.isPresent() && (bitmap == null || bitmap == Bitmap.clustered)) {
      cluster = nodeCluster.get();
      nodes = requireNonNullElse(nodes, starter.slots());
    }
  }

  private ImmutableSortedSet<Integer> missingRoles() {
    return IntStream.range(0, disks.size())
        .filter(role -> disks.get(role).equals(MISSING))
        .boxed()
        .collect(toImmutableSortedSet(naturalOrder()));
  }

  private BitmapKind bitmapKind() {
    Optional<String> nameError =
        SuperblockArrayName.validationError(name)
            .or(() ->
                Optional.ofNullable(cluster).flatMap(SuperblockArrayName::clusterValidationError));
    if (nameError.isPresent()) {
      throw usage("%s", nameError.get());
    }
    boolean clustered =
        bitmap == null ? cluster != null || nodes != null : bitmap == Bitmap.clustered;
    if (clustered && cluster == null) {
      throw usage("a clustered array belongs to a cluster: specify its name with --cluster");
    }
    if (!clustered && (cluster != null || nodes != null)) {
      throw usage(
          "--cluster and --nodes need a clustered bitmap, not --bitmap %s",
          bitmap.name().toLowerCase(Locale.ROOT));
    }
    return clustered ? BitmapKind.CLUSTERED : bitmap == null ? BitmapKind.INTERNAL : bitmap.kind;
  }

  private void checkSizes(BitmapKind kind) {
    if (!size.isMax() && (size.bytes() == 0 || size.bytes() % 1024 != 0)) {
      throw usage("--size %s: the size must be a multiple of 1K, or max", size);
    }
    if (bitmapChunk != null && !isValidChunkSize(bitmapChunk)) {
      throw usage("--bitmap-chunk %s: a power of two from 4K to 2G is expected", bitmapChunk);
    }
    int _ = parseArgument(() -> checkLogicalBlock(logicalBlock));
    if (nodes != null && (nodes < 2 || nodes > 256)) {
      throw usage("--nodes %d: a value from 2 to 256 is expected", nodes);
    }
    if (disks.size() > MAX_MEMBERS) {
      throw usage("%d members were specified, but an array has 1 to %d", disks.size(), MAX_MEMBERS);
    }
    if (bitmapChunk != null && kind == BitmapKind.NONE) {
      throw usage("--bitmap-chunk and --bitmap none cannot be combined");
    }
  }

  private void checkCoherent(BitmapKind kind) {
    if (coherent && !start) {
      throw usage(
          "--coherent is not stored on the disks; add --start, or specify it when you assemble the array");
    }
    if (coherent && kind != BitmapKind.CLUSTERED) {
      throw usage(
          "--coherent serializes the requests of several nodes, but this array is not clustered; omit the option");
    }
  }

  private void checkChecksums(BitmapKind kind) {
    if (checksums && noChecksums) {
      throw usage("--checksums and --no-checksums contradict each other");
    }
    if (checksums && kind == BitmapKind.NONE) {
      throw usage("checksums need a write-intent bitmap; omit --bitmap none");
    }
  }

  /**
   * Validates and returns a logical block size.
   *
   * @throws IllegalArgumentException if an array cannot have logical blocks of this size
   */
  static int checkLogicalBlock(int bytes) {
    checkArgument(
        Superblock.isLogicalBlockSize(bytes),
        "--logical-block-size %s: the value must be 512, 1024, 2048 or 4096, or 0",
        bytes);
    return bytes;
  }

  private String superblockName(BitmapKind kind) {
    return kind == BitmapKind.CLUSTERED
        ? SuperblockArrayName.withPrefix(cluster, name)
        : SuperblockArrayName.withHostPrefix(HostName.local(), name);
  }

  /** The values of the obsolete {@code --verify-reads}, spelled as on the command line. */
  enum VerifyReads {
    all(Checksums.Verify.ALL),
    cached(Checksums.Verify.CACHED);

    final Checksums.Verify reads;

    VerifyReads(Checksums.Verify reads) {
      this.reads = reads;
    }
  }
}

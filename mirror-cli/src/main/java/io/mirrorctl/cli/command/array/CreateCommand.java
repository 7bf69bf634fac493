package io.mirrorctl.cli.command.array;

import static com.google.common.base.Preconditions.checkArgument;
import static com.google.common.collect.ImmutableSortedSet.toImmutableSortedSet;
import static java.util.Comparator.naturalOrder;
import static java.util.Objects.requireNonNullElse;

import com.google.common.collect.ImmutableSortedSet;
import io.mirrorctl.cli.command.base.DiskSubcommand;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.array.ArrayCreation;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.ShellWord;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.HostName;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.core.format.MemberLayout;
import io.mirrorctl.core.format.SetName;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.node.answer.ByteSize;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.disks.OpenDisks;
import io.mirrorctl.node.daemon.disks.SharedView;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.stream.IntStream;
import org.jspecify.annotations.Nullable;
import picocli.CommandLine.Command;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

@Command(
    name = "create",
    description = {
      "Make a new array.",
      "Disks that hold anything are refused (exit code 4), unless --force.",
      "The members are made equal when the array is first assembled, unless --assume-clean."
    },
    footer = {
      "",
      "Example: mirrorctl create vol0 /dev/sdb /dev/sdc",
      "         mirrorctl create vol0 missing /dev/sdc   (add the first disk later)",
      "         mirrorctl create vol0 /dev/sdb /dev/sdc --cluster lab --nodes 3"
    })
public final class CreateCommand extends DiskSubcommand {
  private static final int MOST_MEMBERS = 8;
  private static final String MISSING = "missing";
  private static final long SMALLEST_CHUNK = 4 << 10;
  private static final long LARGEST_CHUNK = 2L << 30;

  @Parameters(
      index = "0",
      paramLabel = "NAME",
      description =
          "Name of the array. Superblocks tell it as CLUSTER:NAME or HOST:NAME where that has room; a long"
              + " host name is cut.")
  private String name;

  @Parameters(
      index = "1..*",
      arity = "1..*",
      paramLabel = "DISK",
      description =
          "Members, in the order of their roles: files, block devices or NBD URLs; or the word missing,"
              + " for one that is added later.")
  private List<String> disks;

  @Option(
      names = "--cluster",
      paramLabel = "NAME",
      description = "The array is for the nodes of this cluster, at the same time.")
  private String cluster;

  @Option(
      names = "--nodes",
      paramLabel = "N",
      description =
          "How many nodes of the cluster can have the array at once: slots of its bitmap, 2 to 256."
              + " Default: 4.")
  private Integer nodes;

  @Option(
      names = "--bitmap",
      paramLabel = "KIND",
      description =
          "${COMPLETION-CANDIDATES}. Default: clustered with --cluster, else internal. Without a"
              + " bitmap every crash is followed by a resync of the whole array.")
  private Bitmap bitmap;

  @Option(
      names = "--bitmap-chunk",
      paramLabel = "SIZE",
      description = "What one bit stands for, a power of two. Default: 64M, more if need be.")
  private ByteSize bitmapChunk;

  @Option(
      names = "--size",
      paramLabel = "SIZE",
      description = "What to use of each member, in bytes or with K, M, G or T. Default: max.")
  private ByteSize size = ByteSize.MAX;

  @Option(
      names = "--logical-block-size",
      paramLabel = "N",
      description =
          "The fewest bytes that clients can read or write: 512, 1024, 2048 or 4096. Default: what the"
              + " disks' sectors allow. Linux before 6.19 does not take an array for which this is given.")
  private int logicalBlock;

  @Option(
      names = "--spare",
      paramLabel = "DISK",
      description = "A disk that takes the place of a member that fails.")
  private List<String> spares = List.of();

  @Option(
      names = "--write-mostly",
      paramLabel = "DISK",
      description =
          "One of the members, read only when no other can be. Linux's tools do not make clustered"
              + " arrays with such.")
  private List<String> writeMostly = List.of();

  @Option(
      names = "--bad-block-log",
      description =
          "Members log places that they cannot write, instead of being failed. Only for clustered"
              + " arrays, and not for such as several Linux hosts are to share; others have the log"
              + " anyway.")
  private boolean badBlockLog;

  @Option(
      names = "--checksums",
      description =
          "Keep a checksum of every block, which shows the right disk when disks differ. They take a"
              + " thousandth of each disk.")
  private boolean checksums;

  @Option(names = "--verify-reads", paramLabel = "all|cached", description = VerifyReads.HELP)
  private @Nullable VerifyReads verifyReads;

  @Option(
      names = "--assume-clean",
      description = "The members are equal already (all zero, say): nothing is resynced.")
  private boolean assumeClean;

  @Option(
      names = "--force",
      description =
          "Also take disks that hold something, which is lost; and for a clustered array NBD servers"
              + " that do not promise all nodes the same data.")
  private boolean force;

  @Option(names = "--dry-run", description = "Check everything, print the plan, write nothing.")
  private boolean dryRun;

  /** The kinds as users write them. */
  enum Bitmap {
    clustered(BitmapKind.CLUSTERED),
    internal(BitmapKind.INTERNAL),
    none(BitmapKind.NONE);

    final BitmapKind kind;

    Bitmap(BitmapKind kind) {
      this.kind = kind;
    }
  }

  /** Whether a bitmap can have bits for so much. */
  static boolean isChunk(ByteSize size) {
    return Long.bitCount(size.bytes()) == 1
        && size.bytes() >= SMALLEST_CHUNK
        && size.bytes() <= LARGEST_CHUNK;
  }

  @Override
  protected ExitCode run(Console console) throws IOException {
    BitmapKind kind = bitmapKind();
    checkSizes(kind);
    checkChecksums(kind);
    List<String> typed = disks.stream().filter(disk -> !disk.equals(MISSING)).toList();
    if (typed.isEmpty()) {
      throw usage("an array needs a disk to begin with; name one beside %s", MISSING);
    }
    List<String> members = disks(typed);
    List<String> allTyped = new ArrayList<>(typed);
    allTyped.addAll(spares);
    List<String> all = distinctDisks(allTyped);
    List<String> slow = disks(writeMostly);
    for (int i = 0; i < slow.size(); i++) {
      if (!members.contains(slow.get(i))) {
        throw usage("--write-mostly %s: name one of the members", writeMostly.get(i));
      }
    }
    try (OpenDisks open = OpenDisks.toOverwrite(disks(), all)) {
      List<BlockDevice> devices = open.devices();
      if (kind == BitmapKind.CLUSTERED && !force) {
        SharedView.check(devices);
      }
      var request =
          new ArrayCreation.Request(
              setName(kind),
              devices.subList(0, members.size()),
              vacant(),
              devices.subList(members.size(), devices.size()),
              slow.stream().map(open::named).toList(),
              kind,
              nodes == null ? MemberLayout.DEFAULT_NODES : nodes,
              kind == BitmapKind.CLUSTERED ? cluster : "",
              bitmapChunk == null ? 0 : bitmapChunk.bytes(),
              size.isMax() ? 0 : size.bytes() / SectorRange.SECTOR_BYTES,
              assumeClean,
              force,
              badBlockLog,
              logicalBlock);
      if (checksums) {
        request = request.withChecksums(requireNonNullElse(verifyReads, VerifyReads.cached).reads);
      }
      var plan = ArrayCreation.plan(request, Env.system());
      if (!dryRun) {
        plan.overwrite();
      }
      console.print(CreationReport.of(name, request, plan, !dryRun));
      if (disks.size() == 1) {
        console.note("an array of one member survives no failure until it gets a second");
      } else if (members.size() == 1) {
        console.note(
            "nothing is mirrored until you add a disk: mirrorctl add %s DISK", ShellWord.of(name));
      }
      if (!dryRun
          && kind != BitmapKind.CLUSTERED
          && all.stream().anyMatch(CreateCommand::isBlockDevice)) {
        console.note(
            "Linux starts this array by itself at boot; to prevent that, run update-initramfs -u after adding this line to /etc/mdadm/mdadm.conf: ARRAY <ignore> UUID=%s",
            MdUuid.format(plan.setUuid()));
      }
      return ExitCode.DONE;
    }
  }

  private ImmutableSortedSet<Integer> vacant() {
    return IntStream.range(0, disks.size())
        .filter(role -> disks.get(role).equals(MISSING))
        .boxed()
        .collect(toImmutableSortedSet(naturalOrder()));
  }

  /** Of what could be opened as a disk. */
  private static boolean isBlockDevice(String disk) {
    return !NbdUri.looksLike(disk) && !Files.isRegularFile(Path.of(disk));
  }

  private BitmapKind bitmapKind() {
    Optional<String> objection =
        SetName.objection(name)
            .or(() -> Optional.ofNullable(cluster).flatMap(SetName::objectionToCluster));
    if (objection.isPresent()) {
      throw usage("%s", objection.get());
    }
    boolean clustered =
        bitmap == null ? cluster != null || nodes != null : bitmap == Bitmap.clustered;
    if (clustered && cluster == null) {
      throw usage("a clustered array belongs to a cluster: name it by --cluster");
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
      throw usage("--size %s: a multiple of 1K is expected, or max", size);
    }
    if (bitmapChunk != null && !isChunk(bitmapChunk)) {
      throw usage("--bitmap-chunk %s: a power of two from 4K to 2G is expected", bitmapChunk);
    }
    int _ = parsed(() -> checkLogicalBlock(logicalBlock));
    if (nodes != null && (nodes < 2 || nodes > 256)) {
      throw usage("--nodes %d: 2 to 256 are expected", nodes);
    }
    if (disks.size() > MOST_MEMBERS) {
      throw usage("%d members: an array has 1 to %d", disks.size(), MOST_MEMBERS);
    }
    if (bitmapChunk != null && kind == BitmapKind.NONE) {
      throw usage("--bitmap-chunk and --bitmap none do not go together");
    }
  }

  private void checkChecksums(BitmapKind kind) {
    if (verifyReads != null && kind == BitmapKind.CLUSTERED) {
      throw usage("reads of a clustered array are not verified; leave out --verify-reads");
    }
    if (verifyReads != null && !checksums) {
      throw usage("--verify-reads needs --checksums");
    }
    if (checksums && kind == BitmapKind.NONE) {
      throw usage("checksums need a write-intent bitmap; leave out --bitmap none");
    }
  }

  /**
   * @throws IllegalArgumentException if an array cannot have logical blocks of this size
   */
  static int checkLogicalBlock(int bytes) {
    checkArgument(
        Superblock.isLogicalBlockSize(bytes),
        "--logical-block-size %s: 512, 1024, 2048 or 4096 is expected, or 0",
        bytes);
    return bytes;
  }

  private String setName(BitmapKind kind) {
    return kind == BitmapKind.CLUSTERED
        ? SetName.inSuperblock(cluster, name)
        : SetName.onHost(HostName.ours(), name);
  }

  /** The values of {@code --verify-reads}, as users write them. */
  enum VerifyReads {
    all(Checksums.Verify.ALL),
    cached(Checksums.Verify.CACHED);

    static final String HELP =
        "Which reads are compared with their checksums: all, or cached (the default). cached means"
            + " whole blocks of 4K, and on arrays above about 65 GB not all scattered ones. all can"
            + " halve the rate of those. Reads of clustered arrays are never verified.";

    final Checksums.Verify reads;

    VerifyReads(Checksums.Verify reads) {
      this.reads = reads;
    }
  }
}

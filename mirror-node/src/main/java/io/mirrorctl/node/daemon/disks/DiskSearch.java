package io.mirrorctl.node.daemon.disks;

import static com.google.common.collect.ImmutableList.toImmutableList;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.env.Background;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BadBlockLogRead;
import io.mirrorctl.core.format.BitmapHeader;
import io.mirrorctl.core.format.BitmapHeaderRead;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockRead;
import io.mirrorctl.core.format.Trace;
import io.mirrorctl.core.format.content.LaterOwner;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Collection;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.stream.IntStream;
import java.util.stream.Stream;

/**
 * Finds members of arrays among the disks that the node is configured to look at, by what their
 * superblocks say. It only reads, disturbs no user of a disk, and opens only regular files and
 * block devices.
 *
 * <p>Threading: any thread. Blocks: as long as the slowest disk takes to answer, some 10 s for an
 * NBD server that is silent, and 30 s at most.
 */
public final class DiskSearch {
  private static final System.Logger LOG = System.getLogger(DiskSearch.class.getName());

  /** As long as arrays wait for their disks by default. */
  private static final Duration LONGEST = Duration.ofSeconds(30);

  private final ImmutableList<String> patterns;
  private final OpenDisks.Opener opener;
  private final Duration longest;
  private final Env env;
  private volatile List<String> remembered = List.of();

  /** Disks that have answered nothing for too long; each keeps a thread until it answers. */
  private final Set<String> silent = ConcurrentHashMap.newKeySet();

  /**
   * @param patterns absolute paths with {@code *}, {@code ?} and {@code [...]} in their names, and
   *     NBD URLs, as {@link #checkPattern} returns them
   * @param disks opens them
   */
  public DiskSearch(List<String> patterns, Disks disks, Env env) {
    this(patterns, disk -> disks.open(disk, new DeviceAccess.ReadOnly()), LONGEST, env);
  }

  /**
   * @param opener opens them for reading
   * @param longest how long a disk may take
   */
  DiskSearch(List<String> patterns, OpenDisks.Opener opener, Duration longest, Env env) {
    this.patterns = patterns.stream().map(DiskPatterns::check).collect(toImmutableList());
    this.opener = opener;
    this.longest = longest;
    this.env = env;
  }

  /**
   * A disk with a superblock that can be assembled.
   *
   * @param disk its path or URL
   * @param kind of the array's bitmap
   * @param cluster that the bitmap names; empty if it is not a clustered one, or cannot be read
   * @param traces of the bitmap's slots
   */
  record Found(
      String disk,
      Superblock superblock,
      BitmapKind kind,
      String cluster,
      ImmutableList<Trace> traces) {
    UUID array() {
      return superblock.setUuid();
    }

    UUID device() {
      return superblock.deviceUuid();
    }

    /** What its superblock calls the array, without the host. */
    String arrayName() {
      return superblock.arrayName();
    }

    /** Whether another disk may have its name after the next boot. */
    boolean hasKernelsName() {
      return DeviceNames.HOST.isKernels(disk);
    }

    /** Whether one of these names leads to it. */
    boolean isAt(Collection<String> names) {
      return DiskPatterns.isAmong(disk, names);
    }

    /** Whether the array has gone on since the disk was as it is, as the other one shows. */
    boolean isOlderThan(Found other) {
      return superblock.events() < other.superblock.events() || lacksWritesOf(other);
    }

    /** The same by the traces of writes alone: a crash may cost a disk the newest events. */
    boolean lacksWritesOf(Found other) {
      return IntStream.range(0, Math.min(traces.size(), other.traces.size()))
          .anyMatch(slot -> traces.get(slot).isOlderThan(other.traces.get(slot)));
    }
  }

  /**
   * What was seen.
   *
   * @param looked how many disks were looked at
   * @param leftOut those that could not be read, or that somebody else may have taken since they
   *     were members, each with the reason
   */
  public record Result(int looked, ImmutableList<Found> members, ImmutableList<String> leftOut) {
    boolean has(UUID array) {
      return members.stream().anyMatch(found -> found.array().equals(array));
    }

    /** The same with members that were found elsewhere. */
    Result with(List<Found> more) {
      return new Result(
          looked + more.size(),
          ImmutableList.<Found>builder().addAll(members).addAll(more).build(),
          leftOut);
    }
  }

  /** What was seen of one disk. */
  sealed interface Sight {
    /** What its superblock says, if it has one that can be assembled. */
    default Optional<Found> member() {
      return Optional.empty();
    }

    /** Why it is no member of the array that it was named for, with its name. */
    String whyNot();

    /**
     * It belongs to an array.
     *
     * @param hasCorruptLog its bad-block log cannot be read, so an assembly refuses it
     */
    record Member(Found found, boolean hasCorruptLog) implements Sight {
      @Override
      public Optional<Found> member() {
        return Optional.of(found);
      }

      @Override
      public String whyNot() {
        return "%s belongs to array %s (%s)"
            .formatted(found.disk(), found.arrayName(), MdUuid.format(found.array()));
      }
    }

    /** It can be read, and belongs to none. */
    record Stranger(String whyNot) implements Sight {}

    /** It cannot be opened or read, or somebody else may have taken it since it was a member. */
    record LeftOut(String whyNot) implements Sight {}
  }

  /**
   * Returns the pattern in the form in which its disks will be named.
   *
   * @throws IllegalArgumentException if it can name no disk
   */
  public static String checkPattern(String pattern) {
    return DiskPatterns.check(pattern);
  }

  /**
   * The path or URL of the disk with this device UUID. Empty if there is none, or if there are
   * several: which of two copies is meant is not for this node to guess, and the log names them.
   */
  public Optional<String> find(UUID device) {
    List<String> found =
        look().members().stream()
            .filter(member -> member.device().equals(device))
            .map(Found::disk)
            .toList();
    if (found.size() > 1) {
      LOG.log(
          Level.WARNING,
          "{0} all have the device UUID {1}, so none of them is used; exclude the"
              + " copies from the disks to scan",
          String.join(", ", found),
          MdUuid.format(device));
      return Optional.empty();
    }
    return found.stream().findFirst();
  }

  /** Looks at all disks. */
  Result look() {
    List<String> names = disks();
    List<Sight> sights = look(names);
    return new Result(
        names.size(),
        FoundDisks.among(sights).list(),
        sights.stream()
            .filter(Sight.LeftOut.class::isInstance)
            .map(Sight::whyNot)
            .collect(toImmutableList()));
  }

  /** The names of all disks that are there to be looked at. */
  List<String> disks() {
    return DiskPatterns.expand(
        Stream.concat(patterns.stream(), remembered.stream()).distinct().toList());
  }

  /**
   * Sets the patterns of the remembered arrays, which are searched in addition to the configured
   * ones.
   */
  public void setRememberedDisks(List<String> disks) {
    remembered = List.copyOf(disks);
  }

  /** Returns whether any disks are configured or remembered. */
  public boolean hasPatterns() {
    return !patterns.isEmpty() || !remembered.isEmpty();
  }

  /** Looks at these disks, whatever is configured. */
  ImmutableList<Sight> look(List<String> names) {
    return look(names, true);
  }

  /** Looks at disks of which somebody says that they are members; whether to take them is left. */
  ImmutableList<Sight> lookAtNamed(List<String> names) {
    return look(names, false);
  }

  /** Opens disks for reading. */
  OpenDisks open(List<String> names) throws IOException {
    return OpenDisks.open(names, opener);
  }

  /**
   * @param judged by all that is on them, not their superblocks alone
   */
  private ImmutableList<Sight> look(List<String> names, boolean judged) {
    List<CompletableFuture<Sight>> sights =
        names.stream().map(disk -> begin(disk, judged)).toList();
    return sights.stream().map(CompletableFuture::join).collect(toImmutableList());
  }

  /** One that is silent must hold up neither the others nor the node. */
  private CompletableFuture<Sight> begin(String disk, boolean judged) {
    var silence = new Sight.LeftOut(disk + ": it does not answer");
    if (silent.contains(disk)) {
      return CompletableFuture.completedFuture(silence);
    }
    CompletableFuture<Sight> sight =
        CompletableFuture.supplyAsync(() -> sight(disk, judged), env.ioOrHere());
    return sight
        .copy()
        .completeOnTimeout(silence, longest.toMillis(), TimeUnit.MILLISECONDS)
        .whenComplete((seen, _) -> {
          if (silence.equals(seen)) {
            silent.add(disk);
            Background.onCompletion(sight, (_, _) -> silent.remove(disk));
          }
        });
  }

  private Sight sight(String disk, boolean judged) {
    try (BlockDevice device = opener.open(disk)) {
      MemberMetadata metadata = MemberMetadata.read(device);
      Optional<String> owner = judged ? LaterOwner.find(device, metadata) : Optional.empty();
      if (owner.isPresent()) {
        return new Sight.LeftOut(
            "%s: it has %s, which may be newer than its md superblock; %s"
                .formatted(
                    disk,
                    owner.get(),
                    "use another disk to keep that data. Otherwise, assemble NAME DISK... --force"
                        + " uses this disk as a member, and that data is lost"));
      }
      return switch (metadata.superblock()) {
        case SuperblockRead.Valid(Superblock superblock) ->
            new Sight.Member(
                new Found(
                    disk,
                    superblock,
                    metadata.bitmapKind(),
                    cluster(metadata),
                    traces(device, metadata)),
                metadata.badBlockLog() instanceof BadBlockLogRead.Corrupt);
        case SuperblockRead.Absent absent ->
            new Sight.Stranger(
                "%s is not a member of an array: %s".formatted(disk, absent.reason()));
        case SuperblockRead.Corrupt corrupt ->
            new Sight.Stranger(
                "%s has a damaged superblock: %s is %s, expected %s"
                    .formatted(disk, corrupt.field(), corrupt.found(), corrupt.expected()));
        case SuperblockRead.Unsupported unsupported ->
            new Sight.Stranger("%s cannot be used: %s".formatted(disk, unsupported.reason()));
      };
    } catch (IOException e) {
      return new Sight.LeftOut(e.getMessage());
    }
  }

  /** What cannot be read is none: no array needs a trace to start. */
  private static ImmutableList<Trace> traces(BlockDevice device, MemberMetadata metadata) {
    var traces = ImmutableList.<Trace>builder();
    for (int slot = 0; slot < metadata.bitmapHeaders().size(); slot++) {
      try {
        traces.add(metadata.readTrace(device, slot));
      } catch (IOException e) {
        traces.add(Trace.NONE);
      }
    }
    return traces.build();
  }

  private static String cluster(MemberMetadata metadata) {
    return metadata.bitmapKind() == BitmapKind.CLUSTERED
            && !metadata.bitmapHeaders().isEmpty()
            && metadata.bitmapHeaders().getFirst()
                instanceof BitmapHeaderRead.Valid(BitmapHeader header)
        ? header.clusterName()
        : "";
  }
}

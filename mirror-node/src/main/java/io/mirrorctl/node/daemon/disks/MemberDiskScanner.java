package io.mirrorctl.node.daemon.disks;

import static com.google.common.collect.ImmutableList.toImmutableList;

import com.google.common.collect.ImmutableList;
import com.google.common.collect.Streams;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BadBlockLogReadResult;
import io.mirrorctl.core.format.BitmapHeader;
import io.mirrorctl.core.format.BitmapHeaderReadResult;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.RollbackDetectionCounter;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockReadResult;
import io.mirrorctl.core.format.content.DiskReuseDetector;
import io.mirrorctl.core.pool.FileOpeningException;
import io.mirrorctl.nbd.NbdUri;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Predicate;
import java.util.stream.IntStream;
import java.util.stream.Stream;

/**
 * A scanner that finds array members among the node's configured disks by reading their
 * superblocks. The scanner never writes, does not disturb other users of a disk, and opens only
 * regular files and block devices.
 *
 * <p>Threading: any thread. A scan blocks until every disk has responded or timed out. An
 * unresponsive NBD server delays the scan by about 10 s, and no disk delays it by more than 30 s.
 */
public final class MemberDiskScanner {
  private static final System.Logger LOG = System.getLogger(MemberDiskScanner.class.getName());

  /** The timeout for probing a disk, which equals the default disk timeout of an array. */
  private static final Duration PROBE_TIMEOUT = Duration.ofSeconds(30);

  /** How long a search that has found all members of its array waits for the other disks. */
  private static final Duration UNRELATED_DISK_TIMEOUT = Duration.ofSeconds(2);

  private final ImmutableList<String> patterns;
  private final OpenDiskSet.Opener opener;
  private final Duration probeTimeout;
  private final Env env;
  private volatile List<String> remembered = List.of();

  /** The latest probe that {@link #probeFor} has started for each disk. */
  private final Map<String, CompletableFuture<ProbeResult>> sharedProbes =
      new ConcurrentHashMap<>();

  /**
   * The disks whose probe has timed out. Each of these disks occupies a thread until the disk
   * responds.
   */
  private final Set<String> unresponsive = ConcurrentHashMap.newKeySet();

  /**
   * Creates a scanner.
   *
   * @param patterns NBD URLs and absolute paths that may contain {@code *}, {@code ?} and {@code
   *     [...]}, as {@link #checkPattern} returns them
   * @param disks opens the disks
   */
  public MemberDiskScanner(List<String> patterns, DiskOpener disks, Env env) {
    this(patterns, disks::probe, PROBE_TIMEOUT, env);
  }

  /**
   * Creates a scanner with the given timeout.
   *
   * @param opener opens the disks for reading
   * @param probeTimeout the timeout for probing one disk
   */
  MemberDiskScanner(
      List<String> patterns, OpenDiskSet.Opener opener, Duration probeTimeout, Env env) {
    this.patterns = patterns.stream().map(DiskSearchPatterns::check).collect(toImmutableList());
    this.opener = opener;
    this.probeTimeout = probeTimeout;
    this.env = env;
  }

  /**
   * A disk that has a valid, supported md superblock.
   *
   * @param disk the path or URL of the disk
   * @param kind the type of the array's bitmap
   * @param cluster the cluster name in the bitmap; empty if the bitmap is not clustered or cannot
   *     be read
   * @param traces the trace (write counter) of each bitmap slot, which reveals whether the disk was
   *     rolled back
   */
  record FoundMember(
      String disk,
      Superblock superblock,
      BitmapKind kind,
      String cluster,
      ImmutableList<RollbackDetectionCounter> traces) {
    UUID array() {
      return superblock.setUuid();
    }

    UUID device() {
      return superblock.deviceUuid();
    }

    /** Returns the array name in the superblock, without the host or cluster prefix. */
    String arrayName() {
      return superblock.arrayName();
    }

    /**
     * Returns whether the kernel assigned this disk's name, in which case the name might refer to
     * another disk after a reboot.
     */
    boolean hasKernelAssignedName() {
      return PersistentDeviceNameResolver.HOST.isKernelAssigned(disk);
    }

    /** Returns whether one of the names refers to this disk. */
    boolean isAt(Collection<String> names) {
      return DiskSearchPatterns.isAmong(disk, names);
    }

    /**
     * Returns whether this disk has missed changes to the array that the other disk has recorded.
     */
    boolean isOlderThan(FoundMember other) {
      return superblock.events() < other.superblock.events() || lacksWritesOf(other);
    }

    /**
     * Returns whether this disk has missed writes that the other disk has received. This method
     * compares only the write counters (traces) in the bitmap slots. Event counts are not compared,
     * because a crash can leave an up-to-date disk without the latest superblock update.
     */
    boolean lacksWritesOf(FoundMember other) {
      return IntStream.range(0, Math.min(traces.size(), other.traces.size()))
          .anyMatch(slot -> traces.get(slot).isOlderThan(other.traces.get(slot)));
    }
  }

  /**
   * The result of a scan.
   *
   * @param probedCount the number of disks that were probed
   * @param exclusions the excluded disks, each with the reason; a disk is excluded if it cannot be
   *     read, or if it is a former member that may have been reused
   */
  public record Result(
      int probedCount, ImmutableList<FoundMember> members, ImmutableList<String> exclusions) {
    boolean containsArray(UUID array) {
      return members.stream().anyMatch(found -> found.array().equals(array));
    }

    /**
     * Returns a copy of this result that also includes the given members, which were found outside
     * this scan.
     */
    Result with(List<FoundMember> more) {
      return new Result(
          probedCount + more.size(),
          ImmutableList.<FoundMember>builder().addAll(members).addAll(more).build(),
          exclusions);
    }
  }

  /** The result of probing one disk. */
  sealed interface ProbeResult {
    /** Returns the disk's metadata, if it has a valid, supported superblock. */
    default Optional<FoundMember> member() {
      return Optional.empty();
    }

    /**
     * Returns a message that names the disk and explains why it is not a member of the requested
     * array.
     */
    String whyNot();

    /**
     * A disk that belongs to an array.
     *
     * @param hasCorruptLog whether the disk's bad-block log cannot be read, so that an assembly
     *     refuses the disk
     */
    record Member(FoundMember found, boolean hasCorruptLog) implements ProbeResult {
      @Override
      public Optional<FoundMember> member() {
        return Optional.of(found);
      }

      @Override
      public String whyNot() {
        return "%s belongs to array %s (%s)"
            .formatted(found.disk(), found.arrayName(), MdUuid.format(found.array()));
      }
    }

    /** A disk that is readable and belongs to no array. */
    record NonMember(String whyNot) implements ProbeResult {}

    /**
     * A disk that cannot be opened or read, or a former member that might have been reused for
     * other data.
     */
    record Excluded(String whyNot) implements ProbeResult {}

    /** A file that its pool is still opening, so that its content is not known yet. */
    record Opening(String whyNot) implements ProbeResult {}
  }

  /**
   * Validates a disk pattern and returns its normalized form. The names of matching disks are
   * normalized in the same way as the pattern.
   *
   * @throws IllegalArgumentException if the pattern cannot match any disk
   */
  public static String checkPattern(String pattern) {
    return DiskSearchPatterns.check(pattern);
  }

  /**
   * Returns the path or URL of the disk with the given device UUID. Returns empty if no disk or
   * more than one disk has that UUID. If several disks match, the node logs their names instead of
   * guessing which copy is intended.
   */
  public Optional<String> find(UUID device) {
    List<String> found =
        probe().members().stream()
            .filter(member -> member.device().equals(device))
            .map(FoundMember::disk)
            .toList();
    if (found.size() > 1) {
      LOG.log(
          Level.WARNING,
          "the disks {0} all have the device UUID {1}, so none of them is used; exclude"
              + " the copies from the disks to scan",
          String.join(", ", found),
          MdUuid.format(device));
      return Optional.empty();
    }
    return found.stream().findFirst();
  }

  /** Probes all disks. */
  Result probe() {
    return resultOf(probe(disks()));
  }

  /**
   * Probes disks in search of one array. Once the array is complete and all expected disks have
   * been probed, the other disks get only {@link #UNRELATED_DISK_TIMEOUT} to respond. A hung disk
   * of another array therefore does not hold up this array.
   *
   * @param expected the disks that the array is known to have used, which a degraded array waits
   *     for
   */
  Result probeFor(UUID array, List<String> names, List<String> expected) {
    List<CompletableFuture<ProbeResult>> probes = names.stream().map(this::sharedProbe).toList();
    awaitProbes(probes, found -> found.ofArray(array).isComplete());
    // The remaining disks of a fully redundant array are spares, which are added when they respond.
    boolean isRedundant = isRedundant(ScannedDiskSet.fromProbes(finished(probes)).ofArray(array));
    for (int i = 0; i < names.size() && !isRedundant; i++) {
      if (!probes.get(i).isDone() && DiskSearchPatterns.isAmong(names.get(i), expected)) {
        probes.get(i).join();
      }
    }
    List<ProbeResult> results = finished(probes);
    // A late disk may have a newer superblock, which lists further members.
    return resultOf(
        ScannedDiskSet.fromProbes(results).ofArray(array).isComplete()
            ? results
            : probes.stream().map(CompletableFuture::join).toList());
  }

  /**
   * Waits for all probes, but only for {@link #UNRELATED_DISK_TIMEOUT} once the members that have
   * been found are sufficient.
   */
  private void awaitProbes(
      List<CompletableFuture<ProbeResult>> probes, Predicate<ScannedDiskSet> isSufficient) {
    var sufficient = new CompletableFuture<Void>();
    for (CompletableFuture<ProbeResult> probe : probes) {
      BackgroundTasks.onSuccess(
          probe,
          _ -> {
            if (isSufficient.test(ScannedDiskSet.fromProbes(finished(probes)))) {
              sufficient.complete(null);
            }
          });
    }
    CompletableFuture<Void> all = CompletableFuture.allOf(probes.toArray(CompletableFuture[]::new));
    CompletableFuture.anyOf(all, sufficient).join();
    Await.atMost(all, UNRELATED_DISK_TIMEOUT, env);
  }

  /**
   * Returns whether the disks belong to one array and fill all its roles, of which there are at
   * least two. No other disk can then hold newer data.
   */
  static boolean isRedundant(ScannedDiskSet disks) {
    return disks.arrays().size() == 1
        && disks.hasAllRoles()
        && disks.stream().allMatch(disk -> disk.superblock().raidDisks() > 1);
  }

  private static List<ProbeResult> finished(List<CompletableFuture<ProbeResult>> probes) {
    return probes.stream().filter(CompletableFuture::isDone).map(CompletableFuture::join).toList();
  }

  /** Starts a probe or joins the one in flight, because many arrays may search the same disks. */
  private CompletableFuture<ProbeResult> sharedProbe(String disk) {
    return sharedProbes.compute(
        disk,
        (_, earlier) -> earlier == null || earlier.isDone() ? startProbe(disk, true) : earlier);
  }

  private static Result resultOf(List<ProbeResult> probes) {
    return new Result(
        probes.size(),
        ScannedDiskSet.fromProbes(probes).list(),
        probes.stream()
            .filter(ProbeResult.Excluded.class::isInstance)
            .map(ProbeResult::whyNot)
            .collect(toImmutableList()));
  }

  /** Returns the configured locations, without those of remembered arrays. */
  List<String> patterns() {
    return patterns;
  }

  /**
   * Returns whether a location names exactly this disk, which need not exist. This method does not
   * block.
   */
  public boolean lists(String disk) {
    String location = DiskSearchPatterns.literal(disk);
    return patterns.contains(location) || remembered.contains(location);
  }

  /** Returns whether a scan would include the given disk. */
  public boolean covers(String disk) {
    return DiskSearchPatterns.isAmong(disk, disks());
  }

  /** Returns the names of all existing disks that match the patterns. */
  List<String> disks() {
    return disksWith(remembered);
  }

  /** Returns the names of the existing disks that match the configured or the given patterns. */
  List<String> disksWith(List<String> more) {
    return DiskSearchPatterns.expand(
        Stream.concat(patterns.stream(), more.stream()).distinct().toList());
  }

  /**
   * Sets the paths or patterns at which the disks of remembered arrays are found. Scans search
   * these locations as well as the configured ones.
   */
  public void setRememberedDisks(List<String> disks) {
    remembered = List.copyOf(disks);
  }

  /**
   * Returns whether the scanner has any locations to search, from the configuration or from {@link
   * #setRememberedDisks}.
   */
  public boolean hasPatterns() {
    return !patterns.isEmpty() || !remembered.isEmpty();
  }

  /**
   * Probes disks that were explicitly named as members. Unlike a scan, this method does not exclude
   * a disk that appears to have been reused for other data. If the disks that have responded are
   * {@linkplain #isRedundant redundant}, a silent disk server is not awaited.
   */
  ImmutableList<ProbeResult> probeNamed(List<String> names) {
    List<CompletableFuture<ProbeResult>> probes =
        names.stream().map(disk -> startProbe(disk, false)).toList();
    awaitProbes(probes, MemberDiskScanner::isRedundant);
    boolean isRedundant = isRedundant(ScannedDiskSet.fromProbes(finished(probes)));
    return Streams.zip(
            names.stream(),
            probes.stream(),
            (disk, probe) ->
                isRedundant && NbdUri.hasNbdScheme(disk)
                    ? probe.getNow(silent(disk))
                    : probe.join())
        .collect(toImmutableList());
  }

  /**
   * Refuses a start while a file is being opened that may be one of the members that are lacking.
   * Such a file is not missing, and a start without it would cost the array its redundancy.
   */
  static void checkNoneOpening(List<ProbeResult> probes, UUID array) throws ArrayException {
    Optional<ProbeResult> opening =
        probes.stream().filter(ProbeResult.Opening.class::isInstance).findFirst();
    if (opening.isPresent() && !ScannedDiskSet.fromProbes(probes).ofArray(array).isComplete()) {
      throw ArrayException.failed(opening.get().whyNot());
    }
  }

  /** Opens disks for reading. */
  OpenDiskSet open(List<String> names) throws IOException {
    return OpenDiskSet.open(names, opener);
  }

  /** Probes the given disks concurrently, whether or not the scan configuration includes them. */
  ImmutableList<ProbeResult> probe(List<String> names) {
    List<CompletableFuture<ProbeResult>> probes =
        names.stream().map(disk -> startProbe(disk, true)).toList();
    return probes.stream().map(CompletableFuture::join).collect(toImmutableList());
  }

  /**
   * Starts probing a disk. An unresponsive disk must delay neither the other disks nor the node.
   */
  private CompletableFuture<ProbeResult> startProbe(String disk, boolean checkForReuse) {
    ProbeResult timedOut = silent(disk);
    if (unresponsive.contains(disk)) {
      return CompletableFuture.completedFuture(timedOut);
    }
    CompletableFuture<ProbeResult> probe =
        CompletableFuture.supplyAsync(() -> probeDisk(disk, checkForReuse), env.ioOrHere());
    return Await.completeOnTimeout(probe.copy(), timedOut, probeTimeout, env)
        .whenComplete((result, _) -> {
          if (timedOut.equals(result)) {
            unresponsive.add(disk);
            BackgroundTasks.onCompletion(probe, (_, _) -> unresponsive.remove(disk));
          }
        });
  }

  private static ProbeResult silent(String disk) {
    return new ProbeResult.Excluded(disk + ": it does not answer");
  }

  private ProbeResult probeDisk(String disk, boolean checkForReuse) {
    try (BlockDevice device = opener.open(disk)) {
      MemberMetadata metadata = MemberMetadata.read(device);
      Optional<String> otherContent =
          checkForReuse ? DiskReuseDetector.find(device, metadata) : Optional.empty();
      if (otherContent.isPresent()) {
        return new ProbeResult.Excluded(
            "%s: it has %s, which may be newer than its md superblock; %s"
                .formatted(
                    disk,
                    otherContent.get(),
                    "use another disk to keep that data. Otherwise, assemble NAME DISK... --force"
                        + " uses this disk as a member, and that data is lost"));
      }
      return switch (metadata.superblock()) {
        case SuperblockReadResult.Valid(Superblock superblock) ->
            new ProbeResult.Member(
                new FoundMember(
                    disk,
                    superblock,
                    metadata.bitmapKind(),
                    cluster(metadata),
                    traces(device, metadata)),
                metadata.badBlockLog() instanceof BadBlockLogReadResult.Corrupt);
        case SuperblockReadResult.Absent absent ->
            new ProbeResult.NonMember(
                "%s is not a member of an array: %s".formatted(disk, absent.reason()));
        case SuperblockReadResult.Corrupt corrupt ->
            new ProbeResult.NonMember(
                "%s has a damaged superblock: %s is %s, expected %s"
                    .formatted(disk, corrupt.field(), corrupt.found(), corrupt.expected()));
        case SuperblockReadResult.Unsupported unsupported ->
            new ProbeResult.NonMember(
                "%s cannot be used: %s".formatted(disk, unsupported.reason()));
      };
    } catch (FileOpeningException e) {
      return new ProbeResult.Opening(e.getMessage());
    } catch (IOException e) {
      return new ProbeResult.Excluded(e.getMessage());
    }
  }

  /**
   * Reads the trace (write counter) of each bitmap slot. An unreadable counter is treated as
   * absent, because an array can start without these counters.
   */
  private static ImmutableList<RollbackDetectionCounter> traces(
      BlockDevice device, MemberMetadata metadata) {
    var traces = ImmutableList.<RollbackDetectionCounter>builder();
    for (int slot = 0; slot < metadata.bitmapHeaders().size(); slot++) {
      try {
        traces.add(metadata.readTrace(device, slot));
      } catch (IOException e) {
        traces.add(RollbackDetectionCounter.NONE);
      }
    }
    return traces.build();
  }

  private static String cluster(MemberMetadata metadata) {
    return metadata.bitmapKind() == BitmapKind.CLUSTERED
            && !metadata.bitmapHeaders().isEmpty()
            && metadata.bitmapHeaders().getFirst()
                instanceof BitmapHeaderReadResult.Valid(BitmapHeader header)
        ? header.clusterName()
        : "";
  }
}

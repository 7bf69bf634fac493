package io.mirrorctl.core.array.internal.assembly;

import io.mirrorctl.core.array.ClusterPort.AvailableDisks;
import io.mirrorctl.core.array.ClusterPort.InSyncMembers;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.assembly.AssemblyNotice.FaultyMember;
import io.mirrorctl.core.array.internal.assembly.StartEvidence.Consent;
import io.mirrorctl.core.array.internal.assembly.StartEvidence.Disk;
import io.mirrorctl.core.array.internal.assembly.StartEvidence.InSyncRecord;
import io.mirrorctl.core.array.internal.assembly.StartEvidence.LastUse;
import io.mirrorctl.core.array.internal.assembly.StartEvidence.PlacedDisk;
import io.mirrorctl.core.array.internal.assembly.StartEvidence.SuperblockVersion;
import io.mirrorctl.core.array.internal.assembly.StartEvidence.Vote;
import io.mirrorctl.core.array.internal.assembly.StartVerdict.Allowed;
import io.mirrorctl.core.array.internal.assembly.StartVerdict.Cause;
import io.mirrorctl.core.array.internal.assembly.StartVerdict.Refused;
import io.mirrorctl.core.array.internal.assembly.StartVerdict.Remedy;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockFeature;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.stream.Stream;

/**
 * The rules that decide whether an array may start from a set of disks. A failed disk receives no
 * more writes, so its own superblock never shows that it is stale. The rules therefore also use the
 * superblocks of other disks, the node's own record, the cluster's record and the votes of the
 * nodes.
 *
 * <p>{@link #decide} is a pure function: it performs no I/O and reads no clock. Its callers gather
 * the {@link StartEvidence} of each stage of a start and obey the verdict. Whether the disks belong
 * to one array, and whether their format is supported, is not decided here.
 */
public final class StartRules {
  /**
   * The maximum amount by which an up-to-date disk's event count can lag behind the cluster's
   * record. A crash can leave a member's event count lower by one than that of the other members.
   * In addition, when the array starts, the record's event count is higher by one than that of the
   * superblocks.
   */
  private static final int MAX_LAG = 2;

  private static final StartVerdict ALLOWED = new Allowed(List.of());

  private StartRules() {}

  /** Returns the verdict on the evidence. Within a stage, the first rule that applies decides. */
  public static StartVerdict decide(StartEvidence evidence) {
    return switch (evidence) {
      case StartEvidence.Scan scan -> byScan(scan);
      case StartEvidence.UnopenedDisk disk -> byUnopenedDisk(disk);
      case StartEvidence.Superblocks superblocks -> bySuperblocks(superblocks);
      case StartEvidence.Votes votes -> byVotes(votes);
      case StartEvidence.NodeRecord record -> byNodeRecord(record);
      case StartEvidence.UnattendedStart start -> byUnattendedStart(start);
      case StartEvidence.Cluster cluster -> byClusterRecord(cluster);
    };
  }

  // Stage 1: the node's own record and the other disks that the node can find.

  /**
   * Returns whether the verdict on a {@link StartEvidence.Scan} can depend on disks other than the
   * selected ones. A complete set is never refused. A disk that had failed on this node is still
   * current if only this node lost access to it, and the other nodes continued on that disk alone.
   * Its superblock then lists no other member, so it forms a complete set.
   */
  public static boolean needsVisibleDisks(Consent consent, boolean isComplete) {
    return !isComplete && !consent.acceptsStaleDisks();
  }

  private static StartVerdict byScan(StartEvidence.Scan scan) {
    if (!needsVisibleDisks(scan.consent(), scan.isComplete())) {
      return ALLOWED;
    }
    List<String> selected = scan.selected().stream().map(Disk::name).toList();
    List<String> current = disksThatContinuedWithoutSelected(scan);
    Optional<LastUse> failure = scan.lastUse().filter(last -> haveAllFailed(scan.selected(), last));
    if (failure.isPresent()) {
      return new Refused(
          new StartVerdict.FailedOnThisNode(scan.array(), selected, failure.get().names(), current),
          current.isEmpty() ? Remedy.USE_CURRENT_DISKS_OR_FORCE : Remedy.USE_CURRENT_DISKS);
    }
    return current.isEmpty()
        ? ALLOWED
        : new Refused(
            new StartVerdict.RemovedFromArray(scan.array(), selected, current),
            Remedy.USE_CURRENT_DISKS);
  }

  private static boolean haveAllFailed(List<Disk> disks, LastUse last) {
    return !last.holders().isEmpty()
        && disks.stream()
            .noneMatch(disk -> last.holders().contains(disk.superblock().deviceUuid()));
  }

  /**
   * Returns the current members among the visible disks, provided that the array has removed every
   * selected disk. Otherwise, the result is empty.
   */
  private static List<String> disksThatContinuedWithoutSelected(StartEvidence.Scan scan) {
    return Superblock.freshest(scan.visible().stream().map(Disk::superblock))
        .filter(freshest ->
            scan.selected().stream()
                .allMatch(disk -> AssemblyPlan.isRemoved(disk.superblock(), freshest)))
        .map(freshest ->
            scan.visible().stream()
                .filter(disk -> isCurrent(disk.superblock(), freshest))
                .map(Disk::name)
                .toList())
        .orElse(List.of());
  }

  private static boolean isCurrent(Superblock disk, Superblock freshest) {
    return disk.isActive() && !AssemblyPlan.isRemoved(disk, freshest) && disk.keepsUpWith(freshest);
  }

  // Stage 2: a disk that cannot be opened.

  /** Another process may have opened the newest disk and started the array on it. */
  private static StartVerdict byUnopenedDisk(StartEvidence.UnopenedDisk disk) {
    long events = disk.opened().stream().mapToLong(Superblock::events).reduce(0, Math::max);
    return disk.superblock().filter(unopened -> unopened.events() > events).isPresent()
        ? new Refused(new StartVerdict.NewestDiskUnopened(disk.error()), Remedy.USE_CURRENT_DISKS)
        : ALLOWED;
  }

  // Stage 3: the superblocks of the open disks.

  private static StartVerdict bySuperblocks(StartEvidence.Superblocks evidence) {
    List<PlacedDisk> disks = evidence.disks();
    Optional<Cause> splitBrain = SplitBrainDetection.find(disks, evidence.freshest());
    if (splitBrain.isPresent()) {
      return new Refused(splitBrain.get(), Remedy.CHOOSE_ONE_SIDE);
    }
    if (disks.stream().noneMatch(PlacedDisk::isInSync)) {
      return new Refused(
          new StartVerdict.NoInSyncMember(faulty(disks.stream())), Remedy.USE_CURRENT_DISKS);
    }
    Set<Integer> numbers = PlacedDisk.missingNumbers(disks, evidence.freshest());
    return numbers.isEmpty() ? ALLOWED : withoutMembers(evidence, numbers);
  }

  private static StartVerdict withoutMembers(
      StartEvidence.Superblocks evidence, Set<Integer> numbers) {
    List<PlacedDisk> disks = evidence.disks();
    Superblock freshest = evidence.freshest();
    Consent consent = evidence.consent();
    List<MissingMember> missing =
        numbers.stream().map(number -> new MissingMember(freshest.roleOf(number), number)).toList();
    if (evidence.alone() && areAllRolesInSync(disks, freshest)) {
      return new Allowed(
          missing.stream()
              .<AssemblyNotice>map(member -> new AssemblyNotice.ReplacementMissing(member.role()))
              .toList());
    }
    if (!evidence.alone()) {
      return new Refused(
          new StartVerdict.PeersUseMissingMembers(missing, faulty(disks.stream())),
          Remedy.USE_DISKS_OF_PEERS);
    }
    // If the replacement has completed, the original's superblock still shows it as in sync.
    Optional<PlacedDisk> beingReplaced =
        inSyncOriginals(disks)
            .filter(disk -> freshest.holders(disk.role()).anyMatch(numbers::contains))
            .findFirst();
    if (beingReplaced.isPresent() && !consent.acceptsStaleDisks()) {
      return new Refused(
          new StartVerdict.ReplacementMayBeNewer(beingReplaced.get().name(), missing),
          consent.run() ? Remedy.USE_REPLACEMENT_OR_FORCE : Remedy.USE_REPLACEMENT);
    }
    if (consent.run()) {
      return new Allowed(List.of(new AssemblyNotice.StartedWithout(missing)));
    }
    List<FaultyMember> replaced =
        faulty(
            disks.stream()
                .filter(disk ->
                    AssemblyPlan.successor(disk.superblock(), freshest).stream()
                        .anyMatch(numbers::contains)));
    if (!replaced.isEmpty()) {
      return new Refused(new StartVerdict.ReplacedByMissingDisk(replaced), Remedy.USE_REPLACEMENT);
    }
    return new Refused(
        new StartVerdict.MembersMissing(missing, freshest.raidDisks(), faulty(disks.stream())),
        Remedy.RECONNECT_OR_RUN);
  }

  /**
   * Returns whether the array has at least two roles and an in-sync member for each of them.
   * Replacement disks are not counted. If every role has an in-sync member, no missing disk can
   * hold newer data. A missing disk could be newer only if the array had removed all of the
   * available in-sync members and kept running. The array records every removal in the superblocks
   * of the remaining members, and never removes its last in-sync member.
   */
  private static boolean areAllRolesInSync(List<PlacedDisk> disks, Superblock freshest) {
    long inSyncRoles = inSyncOriginals(disks).mapToInt(PlacedDisk::role).distinct().count();
    return inSyncRoles > 1 && inSyncRoles == freshest.raidDisks();
  }

  private static Stream<PlacedDisk> inSyncOriginals(List<PlacedDisk> disks) {
    return disks.stream()
        .filter(PlacedDisk::isInSync)
        .filter(disk -> !disk.superblock().has(SuperblockFeature.REPLACEMENT));
  }

  private static List<FaultyMember> faulty(Stream<PlacedDisk> disks) {
    return disks
        .flatMap(disk ->
            disk.state() instanceof MemberState.Faulty faulty
                ? Stream.of(new FaultyMember(disk.name(), faulty.cause()))
                : Stream.empty())
        .toList();
  }

  // Stage 4: the proof that an automatic degraded start needs.

  /**
   * Allows the start only if the record provably has missed no change, and vouches for every
   * in-sync disk. A superblock that matches the record is not enough, because a program that does
   * not update the record may have failed that disk and written to a missing one. The seal rules
   * out use after an operator's stop, the join count rules out earlier releases, and the votes rule
   * out a ZooKeeper that was restored from a backup.
   */
  private static StartVerdict byVotes(StartEvidence.Votes evidence) {
    if (evidence.record().isEmpty() || evidence.record().get().seal().isEmpty()) {
      return new Refused(new StartVerdict.RecordNotSealed(), Remedy.RECONNECT);
    }
    InSyncRecord record = evidence.record().get();
    if (!evidence.uncountedJoins().equals(record.seal())) {
      return new Refused(new StartVerdict.UncountedJoin(), Remedy.RECONNECT);
    }
    List<Vote> votes = live(evidence.votes());
    List<Vote> witnesses = live(evidence.witnesses());
    if (Stream.concat(votes.stream(), witnesses.stream()).anyMatch(vote -> isNewer(vote, record))) {
      return new Refused(new StartVerdict.NewerVote(), Remedy.RECONNECT);
    }
    int support = (int) votes.stream().filter(vote -> supports(vote, record)).count();
    int tieBreaker = witnesses.stream().anyMatch(vote -> supports(vote, record)) ? 1 : 0;
    if (2 * support + tieBreaker <= evidence.voters()) {
      return new Refused(new StartVerdict.NoMajority(support, evidence.voters()), Remedy.RECONNECT);
    }
    if (votes.stream().noneMatch(vote -> confirms(vote.copy(), record))) {
      return new Refused(new StartVerdict.NoConfirmation(), Remedy.RECONNECT);
    }
    for (Map.Entry<String, Superblock> disk : evidence.inSync().entrySet()) {
      if (!isCurrentByRecord(disk.getValue(), record, evidence.inSync().values())) {
        return new Refused(new StartVerdict.NotInRecord(disk.getKey()), Remedy.USE_CURRENT_DISKS);
      }
    }
    return ALLOWED;
  }

  /** Omits the votes of earlier incarnations, which could themselves come from the backup. */
  private static List<Vote> live(List<Vote> votes) {
    return votes.stream().filter(Vote::isFromLiveNode).toList();
  }

  private static boolean isNewer(Vote vote, InSyncRecord record) {
    return Math.max(vote.copy().events(), vote.seen().orElse(0)) > record.members().events();
  }

  /**
   * Returns whether a vote that is not newer than the record counts toward the majority. An older
   * vote counts only if its voter stores every record, even while it does not run the array. Such a
   * voter would know of any later change that was made while it was in the cluster.
   */
  private static boolean supports(Vote vote, InSyncRecord record) {
    InSyncMembers copy = vote.copy();
    boolean isOlder = copy.disks().isEmpty() || copy.events() < record.members().events();
    return confirms(copy, record) || (isOlder && vote.seen().isPresent());
  }

  /**
   * Returns whether a disk that is in sync according to the superblocks is current. An outage can
   * interrupt a change of members between the superblocks and the record. The disk is then current
   * if a recorded member still lists it, because no write has followed the interrupted change.
   */
  private static boolean isCurrentByRecord(
      Superblock disk, InSyncRecord record, Collection<Superblock> inSync) {
    Set<UUID> recorded = record.members().disks().keySet();
    return recorded.contains(disk.deviceUuid())
        || inSync.stream()
            .filter(other -> recorded.contains(other.deviceUuid()))
            .anyMatch(other -> !AssemblyPlan.isRemoved(disk, other) && disk.keepsUpWith(other));
  }

  /** Returns whether a node's copy includes the most recent change of the in-sync members. */
  private static boolean confirms(InSyncMembers copy, InSyncRecord record) {
    return copy.disks().keySet().equals(record.members().disks().keySet())
        && copy.events() >= record.since();
  }

  /**
   * Allows the start of an unshared array only if every in-sync disk is exactly as this node left
   * it. A program that has used the disk since may have failed it and written to a missing one.
   */
  private static StartVerdict byNodeRecord(StartEvidence.NodeRecord evidence) {
    if (evidence.current().isEmpty()) {
      return new Refused(new StartVerdict.NoNodeRecord(), Remedy.RECONNECT);
    }
    for (Map.Entry<String, Superblock> disk : evidence.inSync().entrySet()) {
      SuperblockVersion found = SuperblockVersion.of(disk.getValue());
      if (evidence.current().stream().noneMatch(one -> one.device().equals(found.device()))) {
        return new Refused(
            new StartVerdict.NotInNodeRecord(disk.getKey()), Remedy.USE_CURRENT_DISKS);
      }
      if (!evidence.current().contains(found)) {
        return new Refused(
            new StartVerdict.ChangedSinceNodeRecord(disk.getKey()), Remedy.RECONNECT);
      }
    }
    return ALLOWED;
  }

  /**
   * A degraded set whose superblocks list no other member needs no proof, but the record must not
   * contradict it. The node may have crashed after those superblocks had dropped a disk and before
   * the record did, and then have continued on that disk. A forced start has the same effect.
   */
  private static StartVerdict byUnattendedStart(StartEvidence.UnattendedStart evidence) {
    Map<String, Superblock> disks = evidence.inSync();
    List<UUID> recorded = evidence.current().stream().map(SuperblockVersion::device).toList();
    boolean isSuperseded =
        !recorded.isEmpty()
            && disks.values().stream()
                .allMatch(disk ->
                    disks.size() < disk.raidDisks() && !recorded.contains(disk.deviceUuid()));
    return isSuperseded
        ? new Refused(
            new StartVerdict.SupersededInNodeRecord(List.copyOf(disks.keySet())),
            Remedy.USE_CURRENT_DISKS_OR_FORCE)
        : ALLOWED;
  }

  // Stage 5: the cluster's record.

  private static StartVerdict byClusterRecord(StartEvidence.Cluster evidence) {
    AvailableDisks disks = evidence.disks();
    return switch (evidence.record()) {
      case StartEvidence.NoRecord _ -> ALLOWED;
      case StartEvidence.UnreadableRecord(String error) ->
          disks.membersMissing()
              ? new Refused(
                  new StartVerdict.RecordUnreadable(error), Remedy.USE_CURRENT_DISKS_OR_FORCE)
              : ALLOWED;
      case InSyncRecord record ->
          !isObsolete(record, disks) && areAllStale(record, disks)
              ? new Refused(
                  new StartVerdict.StaleByRecord(
                      List.copyOf(disks.inSync().keySet()), record.members()),
                  Remedy.USE_CURRENT_DISKS_OR_FORCE)
              : ALLOWED;
    };
  }

  /**
   * Returns whether all disks are present and each has a lower event count than the record. This
   * happens if a start of the array failed, or if the whole array was restored from a backup. In
   * both cases, no newer disk exists, so the superblocks determine which disks are current.
   */
  private static boolean isObsolete(InSyncRecord record, AvailableDisks disks) {
    return !disks.membersMissing()
        && record.members().disks().keySet().stream()
            .map(disks.events()::get)
            .allMatch(events -> events != null && events < record.members().events());
  }

  private static boolean areAllStale(InSyncRecord record, AvailableDisks disks) {
    return disks.inSync().values().stream()
        .allMatch(disk -> isStale(record, disk, disks.membersMissing()));
  }

  /**
   * Returns whether the array has continued without a disk whose superblock says "in sync". The
   * record itself may be out of date, so a disk that it has dropped may have been re-added since.
   * The disk's event count shows whether that has happened.
   */
  private static boolean isStale(InSyncRecord record, Superblock disk, boolean membersMissing) {
    InSyncMembers members = record.members();
    if (members.disks().containsKey(disk.deviceUuid())) {
      // A member that lags further was restored from a snapshot or a backup.
      return disk.events() < members.events() - MAX_LAG;
    }
    // The disk is unchanged since it was dropped. After a forced start from an older disk, a
    // dropped disk's event count can even exceed the array's.
    if (disk.events() <= record.dropped().getOrDefault(disk.deviceUuid(), -1L)) {
      return true;
    }
    // If no member is missing, this disk was started on its own or belongs to a re-created array,
    // and is not stale. An interrupted membership change is not counted as an event, because no
    // write has followed it.
    long events = disk.isSettled() ? disk.events() : disk.events() - 1;
    return membersMissing && events <= members.events();
  }
}

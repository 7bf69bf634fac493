package io.mirrorctl.node.daemon.disks;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.cluster.reconcile.DesiredArray;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.internal.assembly.AssemblyNotice;
import io.mirrorctl.core.array.internal.assembly.StartEvidence;
import io.mirrorctl.core.array.internal.assembly.StartRules;
import io.mirrorctl.core.array.internal.assembly.StartVerdict;
import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.disks.MemberDiskScanner.FoundMember;
import io.mirrorctl.node.daemon.disks.MemberDiskScanner.ProbeResult;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.UUID;
import java.util.function.Predicate;
import java.util.function.UnaryOperator;

/**
 * Chooses the disks from which an array is started, and asks {@link StartRules} whether they may be
 * stale. Disk names only tell the selector where to search. These names are unreliable, because
 * they can change from boot to boot and the configuration might not list replacement disks. The
 * superblocks and the node's own records determine which disks are chosen. The selector neither
 * opens nor changes any disk, and gets all its information from one {@link DiskCatalog.Survey}.
 *
 * <p>The role and state of each selected disk are determined later, during assembly. The assembly
 * rereads the disks at a point when no other node can change them.
 */
public final class AssemblyDiskSelector {
  private final NodeRequest.Assemble request;
  private final String name;
  private final DiskCatalog.Survey survey;

  /**
   * The disks in the request that belong to an array, whether to the requested array or to another
   * one.
   */
  private final ScannedDiskSet named;

  private final List<AssemblyNotice> notices = new ArrayList<>();

  /** The disks in the request that cannot be read or do not belong to the array. */
  private final List<ProbeResult> rejected = new ArrayList<>();

  private ScannedDiskSet members = ScannedDiskSet.NONE;
  private List<String> disks;

  private AssemblyDiskSelector(NodeRequest.Assemble request, DiskCatalog.Survey survey) {
    this.request = request;
    this.name = request.array();
    this.survey = survey;
    this.named = ScannedDiskSet.fromProbes(survey.named());
    this.disks = request.disks();
  }

  /**
   * Selects the disks. Problems with a selected disk are reported later, when the disk is opened
   * and read.
   *
   * @param expectedUuid the UUID of the array, if it is known
   * @throws ArrayException if the disks belong to another array, or if missing disks require an
   *     operator's decision
   */
  static AssemblyDiskSelector of(
      NodeRequest.Assemble request, Optional<UUID> expectedUuid, DiskCatalog.Survey survey)
      throws ArrayException {
    var decision = new AssemblyDiskSelector(request, survey);
    Optional<UUID> array = expectedUuid.isPresent() ? expectedUuid : decision.findArray();
    if (array.isPresent()) {
      decision.findMembers(array.get(), expectedUuid.isPresent());
    } else if (decision.named.isEmpty()) {
      decision.refuseMissing(survey.named(), ScannedDiskSet.NONE, false);
    }
    return decision;
  }

  /** Returns the disks to open. */
  public List<String> disks() {
    return disks;
  }

  /** Returns a copy of the request that lists the selected disks. */
  public NodeRequest.Assemble request() {
    return new NodeRequest.Assemble(
        name, disks, request.run(), request.readOnly(), request.force(), request.coherent());
  }

  /** Returns the notices that inform the operator about the selection. */
  public List<AssemblyNotice> notices() {
    return List.copyOf(notices);
  }

  /**
   * Returns whether the request only inspects the array. Such a request assembles the array
   * read-only from exactly the disks that it lists, even if those disks are stale.
   */
  public static boolean isInspection(NodeRequest.Assemble request) {
    return request.run() && request.readOnly();
  }

  private void remark(String text) {
    notices.add(new AssemblyNotice.Remark(text));
  }

  // Step 1: identify the array.

  /**
   * Identifies the requested array. This method first looks for an array that has the requested
   * name in its superblocks, or that last ran on this node under that name. If no array matches,
   * this method uses whichever array is on the specified disks, because an array may be assembled
   * under any name. The specified disks are not trusted if there is evidence that their device
   * names now refer to other disks. The result is empty if no array is found, or if the specified
   * disks contain several arrays and the name does not identify exactly one array.
   */
  private Optional<UUID> findArray() throws ArrayException {
    List<UUID> sameName = named.arraysNamed(name);
    if (sameName.size() > 1) {
      return Optional.empty();
    }
    Optional<UUID> before =
        survey.last(name).map(LastKnownDisks.ArrayDisks::array).filter(named.arrays()::contains);
    if (before.isPresent() && (sameName.isEmpty() || sameName.contains(before.get()))) {
      return before;
    }
    Optional<UUID> moved = findMovedArray();
    if (moved.isPresent() || named.isEmpty()) {
      return moved.map(this::addMovedNotice);
    }
    if (!sameName.isEmpty()) {
      return Optional.of(sameName.getFirst());
    }
    Optional<String> conflict = Optional.empty();
    if (named.arrays().size() == 1) {
      FoundMember candidate = named.first();
      conflict = nameConflict(candidate);
      if (conflict.isEmpty()) {
        refuseIfRequestedNameExists(candidate);
        remark(
            "its superblocks record the name %s, but it is assembled as %s"
                .formatted(candidate.arrayName(), name));
        return Optional.of(candidate.array());
      }
    }
    List<UUID> elsewhere = survey.knownMembers().arraysNamed(name);
    if (elsewhere.size() == 1) {
      return Optional.of(addMovedNotice(elsewhere.getFirst()));
    }
    if (conflict.isPresent()) {
      throw wrongArrayError(conflict.get());
    }
    return Optional.empty();
  }

  /**
   * Detects whether the disks of the requested array have been renamed. This method considers the
   * array that last ran on this node under the requested name, provided that the array used one of
   * the disk names in the request. The result is the UUID of that array if its disks now have other
   * names, or if {@link #isStillIntended} is true.
   */
  private Optional<UUID> findMovedArray() throws ArrayException {
    Optional<LastKnownDisks.ArrayDisks> last =
        survey
            .last(name)
            .filter(before ->
                request.disks().stream()
                    .filter(disk ->
                        PersistentDeviceNameResolver.HOST
                            .currentName(disk)
                            .equals(disk)) // Only these names may have moved to another disk.
                    .anyMatch(before.disks()::contains));
    if (last.isEmpty()) {
      return Optional.empty();
    }
    UUID array = last.get().array();
    Predicate<FoundMember> hasMoved =
        found ->
            found.array().equals(array)
                && !last.get()
                    .disks()
                    .contains(PersistentDeviceNameResolver.HOST.currentName(found.disk()));
    if (survey.knownMembers().stream().anyMatch(hasMoved)
        || survey.hostMembers().stream().anyMatch(hasMoved)
        || isStillIntended(array)) {
      return Optional.of(array);
    }
    ScannedDiskSet unlisted = survey.siblingMembers().filter(hasMoved);
    if (!unlisted.isEmpty() && !named.isEmpty()) {
      throw wrongArrayError(
          "the array that was named %s on this node is now on %s"
              .formatted(name, unlisted.joinedNames()));
    }
    return Optional.empty();
  }

  /**
   * Returns whether the request still refers to the given array, although none of the disks in the
   * request belongs to that array. The result is true if all members of the array are visible under
   * other disk names. It is also true if some members are visible and no disk in the request
   * belongs to another array with the requested name.
   */
  private boolean isStillIntended(UUID array) {
    ScannedDiskSet visible = visibleMembers(array);
    return !named.arrays().contains(array)
        && (visible.isComplete() || (!visible.isEmpty() && named.arraysNamed(name).isEmpty()));
  }

  private ScannedDiskSet visibleMembers(UUID array) {
    return ScannedDiskSet.merged(array, survey.knownMembers(), survey.hostMembers());
  }

  private UUID addMovedNotice(UUID array) {
    remark(
        "the disk names have been swapped: %s%s is on %s"
            .formatted(
                named.isEmpty() ? "" : describeOwners() + ", and ",
                name,
                visibleMembers(array).joinedNames()));
    return array;
  }

  /**
   * Checks whether the array on the given disk is allowed to run under the requested name. Returns
   * the reason for a refusal, or empty if the name is acceptable.
   */
  private Optional<String> nameConflict(FoundMember candidate) {
    boolean isNewName = survey.configured(name).isEmpty() && survey.last(name).isEmpty();
    List<String> recordedDisks = survey.recordedDisks(candidate.array());
    if (isNewName
        && (isInspection(request)
            || request.disks().stream()
                .allMatch(disk -> DiskSearchPatterns.isAmong(disk, recordedDisks)))) {
      return Optional.empty(); // No client expects other data under that name.
    }
    for (DesiredArray entry : survey.configured()) {
      if (entry.name().equals(name)) {
        continue;
      }
      if (entry.uuid().filter(candidate.array()::equals).isPresent()) {
        return Optional.of("that array is configured as %s on this node".formatted(entry.name()));
      }
      if (entry.name().equals(candidate.arrayName())
          && !refersToOtherArray(entry, candidate.array())) {
        return Optional.of(
            "that array is also configured on this node, from %s: the disk names have been swapped"
                .formatted(String.join(" and ", entry.disks())));
      }
    }
    return Optional.of(candidate.arrayName())
        .filter(survey::isRenamed)
        .map("this node has another array in use as %s"::formatted);
  }

  /**
   * Returns whether an entry in the list of startup arrays refers to a different array that has the
   * same name.
   */
  private boolean refersToOtherArray(DesiredArray entry, UUID array) {
    List<UUID> own =
        survey.membersOf(entry).filter(found -> found.arrayName().equals(entry.name())).arrays();
    return entry.uuid().isPresent() || (!own.isEmpty() && !own.contains(array));
  }

  /**
   * Refuses to start the candidate array if a different array on this node's visible disks has the
   * requested name. In that case, the disk names of the two arrays have probably been swapped. The
   * start is still allowed if the operator has deliberately replaced the other array with the
   * candidate array. The replacement counts as deliberate if two conditions hold. First, the node
   * has a record of an array with the requested name. Second, the node has no record of having run
   * the candidate array under its own name (the name in its superblocks).
   */
  private void refuseIfRequestedNameExists(FoundMember candidate) throws ArrayException {
    if (survey.last(name).isPresent()
        && lastKnown(candidate.arrayName(), candidate.array()).isEmpty()) {
      return;
    }
    String full = candidate.superblock().setName();
    // The prefix identifies the same host or cluster.
    String requestedSetName = full.substring(0, full.indexOf(':') + 1) + name;
    Set<String> conflictingDisks =
        new TreeSet<>(
            survey
                .knownMembers()
                .plus(survey.siblingMembers())
                .filter(found -> found.superblock().setName().equals(requestedSetName))
                .names());
    if (!conflictingDisks.isEmpty()) {
      throw wrongArrayError("%s is on %s".formatted(name, String.join(" and ", conflictingDisks)));
    }
  }

  private ArrayException wrongArrayError(String why) {
    return ArrayException.refused(
        "%s, and %s; specify the disks of %s by their current names, or identify the array by its uuid in the configuration file"
            .formatted(describeOwners(), why, name));
  }

  /** Describes the arrays to which the named disks belong. */
  private String describeOwners() {
    return named.arrays().stream()
        .map(named::ofArray)
        .map(own ->
            "%s to array %s (%s)"
                .formatted(
                    belongsPhrase(own),
                    own.first().arrayName(),
                    MdUuid.format(own.first().array())))
        .collect(joining(", "));
  }

  private static String belongsPhrase(ScannedDiskSet disks) {
    return disks.joinedNames() + (disks.list().size() == 1 ? " belongs" : " belong");
  }

  /**
   * Looks up this node's record of an array by name and UUID. Returns empty if this node has not
   * recorded the array under the given name.
   */
  private Optional<LastKnownDisks.ArrayDisks> lastKnown(String arrayName, UUID array) {
    return survey.last(arrayName).filter(last -> last.array().equals(array));
  }

  // Step 2: find the members of the array.

  /**
   * Finds the members of the array.
   *
   * @param foundByUuid true if a scan found the disks of the request; false if the operator named
   *     exactly these disks
   */
  private void findMembers(UUID array, boolean foundByUuid) throws ArrayException {
    MemberDiskScanner.checkNoneOpening(survey.named(), array);
    members = named.ofArray(array);
    survey.named().stream()
        .filter(probe -> probe.member().filter(members.list()::contains).isEmpty())
        .forEach(rejected::add);
    if (foundByUuid) {
      excludeCopies(survey.recordedDisks(array));
    }
    boolean isOutdated =
        !rejected.isEmpty()
            || members.stream()
                .anyMatch(member -> !members.isStillNeeded(member) || members.isStale(member));
    // If the named disks are up to date, a request that names one of two disks means only that
    // disk.
    boolean includeUnnamed =
        foundByUuid || members.isEmpty() || (isOutdated && !isInspection(request));
    ScannedDiskSet additional =
        includeUnnamed && !members.isComplete()
            ? unnamedMembers(array, foundByUuid)
            : ScannedDiskSet.NONE;
    addMembers(additional);
    if (members.isEmpty()) {
      refuseMissing(survey.named(), named, false);
    }
    StartVerdict verdict = StartRules.decide(gatherEvidence(array));
    if (verdict instanceof StartVerdict.Refused refused
        && refused.cause() instanceof StartVerdict.FailedOnThisNode) {
      verdict.orThrow(); // The advice about unusable disks would suggest --run, which cannot help.
    }
    boolean areReplaced = members.isComplete() && rejected.size() <= additional.list().size();
    if (!request.run() && !areReplaced && !lacksOnlySpares(array)) {
      refuseMissing(rejected, members, isOutdated);
    }
    verdict.orThrow();
    rejected.forEach(other -> notices.add(new AssemblyNotice.Excluded(other.whyNot())));
    if (!members.hasAllRoles() && !isInspection(request)) {
      survey.exclusionReasons(array).stream()
          .map(AssemblyNotice.Excluded::new)
          .filter(notice -> !notices.contains(notice))
          .forEach(notices::add);
    }
    disks = members.names();
  }

  /**
   * Returns whether the array needs none of the rejected disks, and each of them is merely absent.
   * A path that the array has never used is more likely a mistake.
   */
  private boolean lacksOnlySpares(UUID array) {
    List<String> recorded = survey.recordedDisks(array);
    return members.hasAllRoles()
        && rejected.stream()
            .allMatch(probe -> {
              int index = survey.named().indexOf(probe);
              if (index < 0
                  || !(probe instanceof ProbeResult.Excluded
                      || probe instanceof ProbeResult.Opening)) {
                return false;
              }
              String disk = request.disks().get(index);
              return NbdUri.hasNbdScheme(disk) || recorded.contains(disk);
            });
  }

  /**
   * Excludes disks that are copies of members. If a member cannot be distinguished from its copies,
   * the member and the copies all stay selected, and the assembly rejects them later. An outdated
   * copy of a member is excluded too, because the assembly would overwrite that copy. To use an
   * outdated disk anyway, the operator must name it explicitly.
   */
  private void excludeCopies(List<String> recordedDisks) {
    ScannedDiskSet all = members;
    for (FoundMember found : all.list()) {
      ScannedDiskSet originals = all.withSameDeviceUuid(found).originals(recordedDisks);
      if (!originals.list().contains(found)) {
        members = members.filter(one -> !one.equals(found));
        remark(
            "%s is a copy of %s, and is not used".formatted(found.disk(), originals.joinedNames()));
      }
    }
    ScannedDiskSet older = members.rolledBackDisks(recordedDisks);
    String arguments = members.names().stream().map(ShellQuoter::quote).collect(joining(" "));
    for (String disk : older.names()) {
      rejected.add(
          new ProbeResult.Excluded(
              ("%s is a copy of a member or an outdated member; to keep it, add another disk"
                      + " instead. This command rebuilds it, and its current contents are lost:"
                      + " mirrorctl assemble %s %s")
                  .formatted(disk, name, arguments)));
    }
    members = members.minus(older);
  }

  /**
   * Returns the additional members that the request did not name. The search starts from the named
   * members. If their superblocks list further members, the search looks for those among the disks
   * that the node knows. A disk with a kernel-assigned name needs extra evidence of membership,
   * because the name might refer to a different disk after a reboot. If the node already knows the
   * array, the search extends to all disks of the host.
   */
  private ScannedDiskSet unnamedMembers(UUID array, boolean foundByUuid) {
    ScannedDiskSet known = survey.knownMembers().ofArray(array);
    ScannedDiskSet kernelNamed = known.filter(FoundMember::hasKernelAssignedName);
    ScannedDiskSet all = members;
    while (!all.isComplete()) {
      ScannedDiskSet more = all.missingMembersIn(known.minus(kernelNamed)).minus(all);
      if (more.isEmpty()) {
        List<String> recordedDisks = survey.recordedDisks(array);
        ScannedDiskSet host =
            foundByUuid || !recordedDisks.isEmpty() ? survey.hostMembers() : ScannedDiskSet.NONE;
        return all.plus(
                all.verifiedMembersIn(
                    ScannedDiskSet.merged(array, kernelNamed, host), recordedDisks))
            .minus(members);
      }
      all = all.plus(more);
    }
    return all.minus(members);
  }

  private void addMembers(ScannedDiskSet additional) {
    for (String disk : additional.names()) {
      int index = request.disks().indexOf(disk);
      if (index >= 0) { // The disk has come online since it was probed.
        rejected.remove(survey.named().get(index));
      } else if (!members.isEmpty()) {
        // If no members were named, an earlier notice has already listed all disks of the array.
        remark("%s is also a member, according to its superblock".formatted(disk));
      }
    }
    members = members.plus(additional);
  }

  // Step 3: check whether the array may start from these disks.

  private StartEvidence.Scan gatherEvidence(UUID array) {
    var consent = new StartEvidence.Consent(request.run(), request.force(), request.readOnly());
    ScannedDiskSet visible =
        StartRules.needsVisibleDisks(consent, members.isComplete())
            ? ScannedDiskSet.merged(
                array, survey.knownMembers(), survey.hostMembers(), survey.siblingMembers())
            : ScannedDiskSet.NONE;
    return new StartEvidence.Scan(
        name,
        consent,
        members.asEvidence(UnaryOperator.identity()),
        members.isComplete(),
        visible.asEvidence(PersistentDeviceNameResolver.HOST::preferredName),
        lastKnown(name, array)
            .map(last ->
                new StartEvidence.LastUse(Set.copyOf(last.holders()), last.displayNames())));
  }

  /**
   * Refuses to start the array if a disk that the request names cannot be a member. The advice in
   * the error message never suggests using a disk that has been replaced. This method also refuses
   * the start if it finds members that the request omits in the same directories as the named
   * disks. Members that are merely missing are handled later, when the array is assembled.
   *
   * @param isOutdated whether the request names disks that no longer belong to the array
   */
  private void refuseMissing(
      List<ProbeResult> unusable, ScannedDiskSet available, boolean isOutdated)
      throws ArrayException {
    String reasons = unusable.stream().map(ProbeResult::whyNot).collect(joining("; "));
    ScannedDiskSet unlisted =
        !available.isEmpty() && (isOutdated || available.lacksAddedDisks())
            ? available.missingMembersIn(survey.siblingMembers().ofArray(available.first().array()))
            : ScannedDiskSet.NONE;
    if (!unlisted.isEmpty()) {
      ScannedDiskSet all = available.plus(unlisted);
      throw ArrayException.failed(
          "your list of disks is incomplete: the superblocks show that %s to the array too%s; start %s"
              .formatted(
                  belongsPhrase(unlisted),
                  unusable.isEmpty() ? "" : " (" + reasons + ")",
                  howToStart(all.filter(all::isStillNeeded))));
    }
    if (!unusable.isEmpty()) {
      throw ArrayException.failed(reasons + "; " + advice(available));
    }
  }

  private String howToStart(ScannedDiskSet from) {
    return survey
            .configured(name)
            .filter(entry ->
                entry.source() == DesiredArray.Source.COMMAND_LINE
                    && entry.disks().equals(request.disks()))
            .isPresent()
        ? "the node with " + ConfigurationGap.assembleOption(name, from.names())
        : "the array with all its disks: mirrorctl assemble %s %s"
            .formatted(name, from.asCommandArguments());
  }

  private String advice(ScannedDiskSet available) {
    if (available.isEmpty()) {
      return "check that these are the intended disks, and that the node may read them";
    }
    if (available.isComplete()) {
      return "omit that disk: the array starts without it";
    }
    Optional<LastKnownDisks.ArrayDisks> last = lastKnown(name, available.first().array());
    String unnamed =
        last.stream()
            .flatMap(entry -> entry.displayNames().stream())
            .filter(disk ->
                !request.disks().contains(disk)
                    && !DiskSearchPatterns.isAmong(disk, available.names()))
            .collect(joining(" and "));
    if (!unnamed.isEmpty()) {
      return "when the array last ran on this node, it included %s, which cannot be found now; specify the disk by its current name"
          .formatted(unnamed);
    }
    return (last.isEmpty() && available.lacksAddedDisks()
            ? "the array expects a disk that was added later (number %s): if that is a different disk, specify it instead; "
                .formatted(
                    available.missingDevNumbers().stream()
                        .map(String::valueOf)
                        .collect(joining(", ")))
            : "")
        + "reconnect the missing disk if possible. Otherwise, --run starts the array"
        + " without it, and data that only that disk holds is lost";
  }
}

package io.mirrorctl.core.array.internal.assembly;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayException.Option;
import io.mirrorctl.core.array.internal.assembly.AssemblyNotice.FaultyMember;
import io.mirrorctl.core.array.internal.assembly.StartVerdict.Refused;
import io.mirrorctl.core.array.internal.assembly.StartVerdict.Remedy;
import io.mirrorctl.core.block.ShellQuoter;
import java.util.Collection;
import java.util.List;

/** Turns a refused {@link StartVerdict} into the exception that callers and operators receive. */
final class StartRefusalRenderer {
  private StartRefusalRenderer() {}

  static ArrayException toException(Refused refusal) {
    String message = message(refusal);
    ArrayException exception =
        refusal.cause() instanceof StartVerdict.NoInSyncMember
            ? ArrayException.failed(message)
            : ArrayException.refused(message);
    return switch (refusal.remedy()) {
      case RECONNECT_OR_RUN -> exception.withRemedy(ArrayException.Remedy.DEGRADED_START);
      case USE_CURRENT_DISKS_OR_FORCE ->
          exception.withRemedy(ArrayException.Remedy.OPERATOR).offering(Option.RUN, Option.FORCE);
      case USE_REPLACEMENT_OR_FORCE -> exception.offering(Option.RUN, Option.FORCE);
      case CHOOSE_ONE_SIDE -> exception.offering(Option.READ_ONLY, Option.RUN);
      case USE_CURRENT_DISKS, USE_DISKS_OF_PEERS, USE_REPLACEMENT, RECONNECT -> exception;
    };
  }

  private static String message(Refused refusal) {
    return switch (refusal.cause()) {
      case StartVerdict.FailedOnThisNode cause when refusal.remedy() == Remedy.USE_CURRENT_DISKS ->
          keptRunningWithout(cause.array(), cause.disks(), cause.current());
      case StartVerdict.FailedOnThisNode cause ->
          ("%s had failed when this node last used the array, which kept running on %s; "
                  + "start the array with one of those disks. If all of them are permanently "
                  + "lost, use --run --force; all writes that the stale disk missed are then lost")
              .formatted(and(cause.disks()), and(cause.lastUsed()));
      case StartVerdict.RemovedFromArray cause ->
          keptRunningWithout(cause.array(), cause.disks(), cause.current());
      case StartVerdict.NewestDiskUnopened cause ->
          "%s; that disk has the newest data, because the array kept running without the other disks"
              .formatted(cause.error());
      case StartVerdict.UsedSeparately cause ->
          ("%s (event count %d) and %s (event count %d) were used separately, so each"
                  + " may hold data that the other lacks, and they cannot be merged. First"
                  + " assemble each side alone with --readonly --run and copy what you need. Then"
                  + " assemble the side to keep with --run, run zero-superblock on the disks of"
                  + " the other side, and add them to the array; changes that only the other side"
                  + " holds are lost")
              .formatted(
                  cause.disk(),
                  cause.events(),
                  String.join(", ", cause.inSync()),
                  cause.inSyncEvents());
      case StartVerdict.RolesDiffer cause ->
          ("%s has the same event count (%d) as the other members but records different"
                  + " roles, so their histories have diverged; first assemble each side alone"
                  + " with --readonly --run and copy what you need. Then assemble one side with"
                  + " --run; changes that only the other side holds are lost when that side is"
                  + " added again")
              .formatted(cause.disk(), cause.events());
      case StartVerdict.NoInSyncMember cause ->
          "no in-sync member among the disks: " + describe(cause.faulty());
      case StartVerdict.PeersUseMissingMembers cause ->
          ("other nodes are running the array with members (%s) that are not available"
                  + " on this node%s; start the array with the disks that mirrorctl detail lists"
                  + " on one of those nodes")
              .formatted(MissingMember.describe(cause.missing()), inParentheses(cause.faulty()));
      case StartVerdict.ReplacementMayBeNewer cause ->
          "%s was being replaced by another disk (%s), which is unavailable and may now hold newer data; start the array with that disk%s"
              .formatted(
                  cause.original(),
                  MissingMember.describe(cause.missing()),
                  refusal.remedy() == Remedy.USE_REPLACEMENT_OR_FORCE
                      ? ". If that disk is permanently lost, use --run --force; writes that reached"
                          + " only that disk are then lost"
                      : "");
      case StartVerdict.ReplacedByMissingDisk cause ->
          "%s; start the array with the replacement disk, which is currently missing"
              .formatted(describe(cause.replaced()));
      case StartVerdict.MembersMissing cause ->
          ("%d of %d members are missing or stale (%s); reconnect any missing disks and"
                  + " try again. Otherwise, if no other node is using the array, --run starts the"
                  + " array without them, and data that only they hold is lost when they are"
                  + " re-added%s")
              .formatted(
                  cause.missing().size(),
                  cause.raidDisks(),
                  MissingMember.describe(cause.missing()),
                  inParentheses(cause.faulty()));
      case StartVerdict.RecordNotSealed _ ->
          "the cluster cannot confirm which disks are current. The array was stopped by an operator, used with an earlier release, or used outside this cluster";
      case StartVerdict.UncountedJoin _ ->
          "a node of an earlier release may have used the array, or a node has failed while joining the cluster";
      case StartVerdict.NewerVote _ ->
          "ZooKeeper's record of the array is older than a node's own record; ZooKeeper may have been restored from a backup";
      case StartVerdict.NoMajority cause ->
          "only %d of %d nodes confirm which disks are current, and a majority is required; reconnect the missing disks, start more nodes, or eject the nodes that are permanently lost"
              .formatted(cause.confirmations(), cause.voters());
      case StartVerdict.NoConfirmation _ ->
          "no running node can confirm which disks are current, because each was down when the members last changed, has never used the array, or had it stopped by an operator; reconnect the missing disks, or start a node that last used the array";
      case StartVerdict.NotInRecord cause ->
          "%s is stale according to the cluster's record".formatted(cause.disk());
      case StartVerdict.NoNodeRecord _ ->
          "this node has no record that proves which disks are current. The array has not run here, was stopped by an operator or was used with an earlier release, or the node's state directory was restored or not writable";
      case StartVerdict.NotInNodeRecord cause ->
          "%s is stale according to this node's record".formatted(cause.disk());
      case StartVerdict.SupersededInNodeRecord cause ->
          ("this node last ran the array without %s; start the array with the disks that it used"
                  + " then. If all of them are permanently lost, use --run --force; the writes that"
                  + " only they hold are then lost")
              .formatted(and(cause.disks()));
      case StartVerdict.ChangedSinceNodeRecord cause ->
          "%s has changed since this node recorded it as current, so another program may have written newer data to a missing disk"
              .formatted(cause.disk());
      case StartVerdict.RecordUnreadable cause ->
          "members are missing, and the cluster's record of in-sync disks cannot be read (%s); start the array with all its disks. If the missing disks are permanently lost, --run --force starts without them and discards any writes that only they hold"
              .formatted(cause.error());
      case StartVerdict.StaleByRecord cause ->
          "%s %s stale: the cluster recorded that the array continued on %s (event count %d); start the array with a current disk. If every current disk is permanently lost, --run --force starts from the old data and discards all later writes"
              .formatted(
                  and(cause.disks()),
                  cause.disks().size() == 1 ? "is" : "are",
                  and(cause.current().disks().values()),
                  cause.current().events());
    };
  }

  private static String keptRunningWithout(String array, List<String> disks, List<String> current) {
    return "the array kept running without %s; start it from the disks that have all data: mirrorctl assemble %s %s"
        .formatted(
            and(disks), array, current.stream().map(ShellQuoter::quote).collect(joining(" ")));
  }

  private static String and(Collection<String> disks) {
    return String.join(" and ", disks);
  }

  private static String describe(List<FaultyMember> faulty) {
    return faulty.stream().map(FaultyMember::text).collect(joining("; "));
  }

  private static String inParentheses(List<FaultyMember> faulty) {
    return faulty.isEmpty() ? "" : " (" + describe(faulty) + ")";
  }
}

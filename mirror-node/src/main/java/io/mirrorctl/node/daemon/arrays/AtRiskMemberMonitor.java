package io.mirrorctl.node.daemon.arrays;

import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DiskPathCheckCache;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.events.EventFeed;
import io.mirrorctl.node.daemon.events.NodeEventFactory;
import io.mirrorctl.node.daemon.meter.MeteredDisk;
import java.lang.System.Logger.Level;
import java.util.Collection;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Function;
import java.util.stream.Stream;

/**
 * Detects members that still work but would not survive a restart, such as a file that was deleted
 * while open. The monitor reports such members but never marks them as failed, because they might
 * hold the only copy of the data.
 *
 * <p>Threading: any thread. No method waits for a disk.
 */
public final class AtRiskMemberMonitor {
  private static final System.Logger LOG = System.getLogger(AtRiskMemberMonitor.class.getName());
  private static final String AT_RISK = "would not survive a restart: ";

  private final String name;
  private final MirrorArray array;
  private final Map<BlockDevice, DiskPathCheckCache> pathChecks = new ConcurrentHashMap<>();

  AtRiskMemberMonitor(String name, MirrorArray array) {
    this.name = name;
    this.array = array;
  }

  /** Starts a check of each member, and publishes an event for each new fault. */
  public void poll(Function<String, Optional<MeteredDisk>> openDisks, EventFeed events, Env env) {
    List<BlockDevice> disks =
        nonFaultyMembers()
            .flatMap(member -> openDisks.apply(member.disk()).stream())
            .map(MeteredDisk::device)
            .toList();
    pathChecks.keySet().retainAll(disks);
    for (BlockDevice disk : disks) {
      DiskPathCheckCache pathCheck = pathChecks.computeIfAbsent(disk, DiskPathCheckCache::new);
      env.ioWhenPossible(() -> {
        if (pathCheck.poll()) {
          publish(disk.name(), events);
        }
      });
    }
  }

  private void publish(String disk, EventFeed events) {
    String message = messagesByDisk().get(disk);
    if (message != null) {
      events.publish(
          NodeEventFactory.memberAtRisk(events.now(), name, disk, message), LOG, Level.WARNING);
    } else {
      LOG.log(Level.INFO, "{0}: {1} is no longer at risk", name, disk);
    }
  }

  /**
   * A member that still works but would not survive a restart, such as a deleted file. The {@code
   * fault} text is worded to follow the disk's name in a sentence.
   */
  public record Risk(String disk, String fault, String advice) {}

  /** Returns the members at risk, sorted by name. */
  public List<Risk> all() {
    return pathChecks.entrySet().stream()
        .flatMap(disk ->
            disk.getValue().fault().flatMap(fault -> describe(disk.getKey(), fault)).stream())
        .sorted(Comparator.comparing(Risk::disk))
        .toList();
  }

  /**
   * Returns a description of the fault and some advice for each member at risk. Each text is worded
   * to follow the disk's name in a sentence.
   */
  public Map<String, String> messagesByDisk() {
    Map<String, String> risks = new TreeMap<>();
    all().forEach(risk -> risks.put(risk.disk(), risk.fault() + " " + risk.advice()));
    return risks;
  }

  /** Returns a notice for each member at risk. */
  List<String> notices() {
    return messagesByDisk().entrySet().stream()
        .map(risk -> risk.getKey() + " " + risk.getValue())
        .toList();
  }

  /** Returns the notices by array name, omitting arrays without notices. */
  public static Map<String, List<String>> notices(Collection<RunningArray> arrays) {
    Map<String, List<String>> notices = new TreeMap<>();
    arrays.forEach(array -> notices.put(array.name(), array.risks().notices()));
    notices.values().removeIf(List::isEmpty);
    return notices;
  }

  private Stream<ArrayStatus.MemberStatus> nonFaultyMembers() {
    return array.status().members().stream()
        .filter(member -> !(member.state() instanceof MemberState.Faulty));
  }

  /**
   * Returns a notice for each local member that is stored in memory. The notices raise no alert,
   * because operators often put a member on memory-backed storage on purpose.
   */
  Stream<String> memoryNotices() {
    return pathChecks.keySet().stream()
        .filter(disk -> disk instanceof FileDevice file && file.isInMemory())
        .map(disk ->
            "%s is stored in memory, so a reboot erases it. To keep the data, run: mirrorctl replace %s %s --with NEW --wait"
                .formatted(disk.name(), name, ShellQuoter.quote(disk.name())))
        .sorted();
  }

  private Optional<Risk> describe(BlockDevice disk, String fault) {
    return nonFaultyMembers()
        .filter(member -> member.disk().equals(disk.name()))
        .findFirst()
        .map(member -> new Risk(disk.name(), AT_RISK + fault, advice(disk, member.state())));
  }

  private String advice(BlockDevice disk, MemberState state) {
    String quoted = ShellQuoter.quote(disk.name());
    if (array.isReadOnly()) {
      return "Keep the array running until the path is restored or the data has been copied.";
    }
    if (state instanceof MemberState.Spare) {
      return "This spare holds no data. To remove it, run: mirrorctl remove %s %s"
          .formatted(name, quoted);
    }
    return "Do not stop the array, its nodes or its disk servers yet. To save the data%s, provide an empty disk of %d bytes under a new name and run: mirrorctl replace %s %s --with NEW --wait"
        .formatted(
            state instanceof MemberState.InSync ? "" : " after the rebuild",
            disk.sizeBytes(),
            name,
            quoted);
  }
}

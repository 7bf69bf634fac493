package io.mirrorctl.node.targets;

import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.lang.System.Logger.Level;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.function.Supplier;
import java.util.stream.Stream;

/**
 * What a node of a cluster knows of its targets, whichever node serves them.
 *
 * <p>Threading: one thread changes it, any reads.
 */
final class TargetsElsewhere {
  private static final System.Logger LOG = System.getLogger(TargetsElsewhere.class.getName());

  private final LunArrays arrays;
  private final Set<UUID> claimed = new HashSet<>();
  private volatile List<TargetRecord> records = List.of();
  private volatile Supplier<Heads> heads = () -> Heads.NONE;

  TargetsElsewhere(LunArrays arrays) {
    this.arrays = arrays;
  }

  List<TargetRecord> records() {
    return records;
  }

  Optional<TargetRecord> find(String name) {
    return records.stream().filter(target -> target.name().equals(name)).findFirst();
  }

  /** The heads that serve targets together. */
  Heads heads() {
    return heads.get();
  }

  /** Sets the current targets, and the heads that serve some of them together. */
  void are(List<TargetRecord> now, Supplier<Heads> by) {
    records = List.copyOf(now);
    heads = by;
  }

  /** These are the targets with one head now. */
  void singlesAre(List<TargetRecord> now) {
    records =
        Stream.concat(records.stream().filter(one -> one.mode().isPresent()), now.stream())
            .toList();
  }

  /** What an array is used for, if it is a LUN. */
  Optional<NodeTargets.Use> use(UUID array) {
    String uuid = MdUuid.format(array);
    return records.stream()
        .flatMap(target ->
            target.luns().stream()
                .filter(lun -> lun.uuid().equals(uuid))
                .map(lun -> new NodeTargets.Use(target.name(), lun, List.of())))
        .findFirst();
  }

  /**
   * NBD clients of this node can only read what is a LUN of any.
   *
   * @param servesSingly whether this node serves the targets that have one head, and so sees to
   *     their arrays by itself
   */
  void claim(boolean servesSingly) {
    var luns = new HashSet<UUID>();
    for (TargetRecord target : records) {
      for (TargetRecord.Lun lun : target.luns()) {
        UUID array = MdUuid.parse(lun.uuid());
        if (servesSingly && target.mode().isEmpty()) {
          claimed.remove(array);
        } else if (!lun.sharedWithNbd()) {
          luns.add(array);
        }
      }
    }
    claimed.stream().filter(array -> !luns.contains(array)).forEach(arrays::release);
    claimed.retainAll(luns);
    for (UUID array : luns) {
      claimed.add(array);
      List<String> writers = arrays.claimElsewhere(array);
      if (!writers.isEmpty()) {
        LOG.log(
            Level.WARNING,
            "array {0} is a LUN, and NBD clients of this node still write to it, whatever initiators reserve; nodes that know that do not serve it until you disconnect them: {1}",
            MdUuid.format(array),
            String.join(", ", writers));
      }
    }
  }

  /** Why targets that several nodes serve together cannot be changed here. */
  static CommandException refusal(String node, List<String> heads) {
    return new CommandException(
        ExitCode.FAILED,
        "node %s serves no targets, and only nodes that do can change them; %s"
            .formatted(
                node,
                heads.isEmpty()
                    ? "start one with --iscsi ADDR"
                    : "give the command to " + String.join(" or ", heads)));
  }

  /** Why targets with one head cannot be changed here. */
  static CommandException refusal(String node, Optional<String> head) {
    Optional<String> other = head.filter(name -> !name.equals(node)); // this one has just ended
    return new CommandException(
        ExitCode.FAILED,
        other.isPresent()
            ? "node %s does not change targets, as %s serves them for the cluster; give the command to that node"
                .formatted(node, other.get())
            : "no node serves the cluster's targets now, and only one that does can change them; start one with --iscsi ADDR, or wait until it has taken over");
  }
}

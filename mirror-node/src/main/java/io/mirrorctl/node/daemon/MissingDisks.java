package io.mirrorctl.node.daemon;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.ShellWord;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;

/**
 * What is said when an array cannot start from the disks that were named, so that nobody is led to
 * one that was replaced.
 *
 * @param others named disks that are not its members, or cannot be read
 * @param members those at hand
 */
record MissingDisks(
    NodeRequest.Assemble request,
    List<DiskSearch.Sight> others,
    List<DiskSearch.Found> members,
    KnownDisks around) {

  /**
   * Says what to do about the disks that cannot be members. Members that are only missing are the
   * affair of the assembly.
   *
   * @param isOutdated the request names disks that the array has no more
   */
  void check(boolean isOutdated) throws ArrayException {
    KnownMembers roll = KnownMembers.of(members);
    List<DiskSearch.Found> strays =
        !members.isEmpty() && (isOutdated || roll.missesLaterOnes())
            ? roll.missed(members.getFirst().superblock().setUuid(), around.beside())
            : List.of();
    if (!strays.isEmpty()) {
      List<DiskSearch.Found> all = Stream.concat(members.stream(), strays.stream()).toList();
      List<String> disks =
          all.stream().filter(KnownMembers.of(all)::wants).map(DiskSearch.Found::disk).toList();
      String typed =
          disks.stream().map(DeviceNames.HOST::best).map(ShellWord::of).collect(joining(" "));
      throw ArrayException.failed(
          "%s %s to the array by what the superblocks say, though not named%s; start %s"
              .formatted(
                  MeantArray.names(strays),
                  strays.size() == 1 ? "belongs" : "belong",
                  others.isEmpty() ? "" : " (" + whyNot() + ")",
                  around
                      .option(disks)
                      .map(option -> "the node with " + option)
                      .orElseGet(() ->
                          "the array with it: mirrorctl assemble %s %s"
                              .formatted(request.array(), typed))));
    }
    if (!others.isEmpty()) {
      throw ArrayException.failed(whyNot() + "; " + advice(roll));
    }
  }

  private String whyNot() {
    return others.stream().map(DiskSearch.Sight::whyNot).collect(joining("; "));
  }

  private String advice(KnownMembers roll) {
    if (members.isEmpty()) {
      return "see whether these are the disks that are meant, and whether the node may read them";
    }
    if (roll.isComplete()) {
      return "leave it out: the array starts without it";
    }
    Optional<LastDisks.Last> last =
        around
            .last(request.array())
            .filter(of -> of.array().equals(members.getFirst().superblock().setUuid()));
    String unnamed =
        last.stream()
            .flatMap(of -> of.shown().stream())
            .filter(disk -> !request.disks().contains(disk))
            .filter(disk -> members.stream().noneMatch(at -> DiskPatterns.isSame(at.disk(), disk)))
            .collect(joining(" and "));
    if (!unnamed.isEmpty()) {
      return "when it was last in use here the array had %s, which cannot be found now; name the disk as it is called now"
          .formatted(unnamed);
    }
    return (last.isEmpty() && roll.missesLaterOnes()
            ? "the array counts on a disk that came in later (number %s): if that is another one, name it instead; "
                .formatted(roll.absent().stream().map(String::valueOf).collect(joining(", ")))
            : "")
        + "if the disk that belongs there is lost for good, --run starts the array without it";
  }
}

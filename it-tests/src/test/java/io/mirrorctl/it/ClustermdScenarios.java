package io.mirrorctl.it;

import java.util.List;
import java.util.Set;
import java.util.stream.Stream;

/**
 * The scenarios of md's own cluster tests (clustermd_tests in mdadm), each extended with the loss
 * of a node in the middle. The raid10 scenarios run on three members.
 */
final class ClustermdScenarios {
  private ClustermdScenarios() {}

  static List<Scenario> all() {
    return Stream.concat(forLevel("r1", "a b"), forLevel("r10", "a b c")).toList();
  }

  /**
   * Returns the two-member scenarios in which a node takes over a copy operation or a disk is
   * replaced.
   */
  static List<Scenario> quickSubset() {
    Set<String> names =
        Set.of(
            "02r1_Manage_add", "02r1_Manage_re-add", "03r1_switch-recovery", "03r1_switch-resync");
    return all().stream().filter(one -> names.contains(one.name())).toList();
  }

  private static Stream<Scenario> forLevel(String level, String members) {
    return Stream.of(
            Scenario.of(
                "00%s_Create",
                "members that differ",
                """
                disks 256M
                create MEMBERS
                both assemble MEMBERS
                expect resync
                lose n1
                """),
            Scenario.of(
                "00%s_Create",
                "with a spare",
                """
                create MEMBERS --spare x --assume-clean
                both assemble MEMBERS x
                expect idle
                expect spares 1
                lose n2
                """),
            Scenario.of(
                "01%s_Grow_add",
                "one member more",
                """
                create MEMBERS --assume-clean
                both assemble MEMBERS
                n1 add x
                n1 grow --members MORE
                expect recovery
                lose n2
                """),
            Scenario.of(
                "01%s_Grow_bitmap-switch",
                "none, internal, clustered",
                """
                create MEMBERS --assume-clean
                n1 assemble MEMBERS
                n1 grow --bitmap none
                n1 grow --bitmap internal
                n1 grow --bitmap clustered --bitmap-chunk 256K
                n2 assemble MEMBERS
                expect idle
                lose n1
                """),
            Scenario.of(
                "01%s_Grow_resize",
                "larger, and smaller again while a node is away",
                """
                disks 256M
                create MEMBERS --size 10M --assume-clean
                both assemble MEMBERS
                n1 grow --size max
                expect idle
                lose n1
                n2 grow --size 10M --force
                """),
            Scenario.of(
                "02%s_Manage_add",
                "another disk in place of a member",
                """
                create MEMBERS --assume-clean
                both assemble MEMBERS
                n1 fail a
                n1 remove a
                n1 add x
                expect recovery
                lose n1
                """),
            Scenario.of(
                "02%s_Manage_add-spare",
                "a second spare",
                """
                create MEMBERS --spare x --assume-clean
                both assemble MEMBERS x
                n1 add y
                expect spares 2
                lose n1
                """),
            Scenario.of(
                "02%s_Manage_re-add",
                "a member comes back",
                """
                create MEMBERS --assume-clean
                both assemble MEMBERS
                n1 fail a
                n1 remove a
                n1 re-add a
                lose n1
                """),
            Scenario.of(
                "03%s_switch-recovery",
                "a spare is filled by who is left",
                """
                create MEMBERS --spare x --assume-clean
                both assemble MEMBERS x
                n1 fail a
                expect recovery
                lose n1
                expect recovery
                """),
            Scenario.of(
                "03%s_switch-resync",
                "members are made equal by who is left",
                """
                disks 256M
                create MEMBERS
                n1 assemble MEMBERS
                expect resync
                n2 assemble MEMBERS
                lose n1
                expect resync
                """))
        .map(scenario -> instantiate(scenario, level, members));
  }

  private static Scenario instantiate(Scenario scenario, String level, String members) {
    String more = Integer.toString(members.split(" ", -1).length + 1);
    return new Scenario(
        scenario.name().formatted(level),
        scenario.description(),
        scenario.lines().stream()
            .map(line -> line.replace("MEMBERS", members).replace("MORE", more))
            .toList());
  }
}

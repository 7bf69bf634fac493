package io.mirrorctl.architecture;

import static com.tngtech.archunit.lang.syntax.ArchRuleDefinition.noClasses;

import java.util.List;

/** What the command may use: see the map in ARCHITECTURE.md. */
public final class CliRules {
  private CliRules() {}

  /**
   * The rules of mirror-cli.
   *
   * @param root package above {@code cli}
   */
  public static List<Rule> under(String root) {
    return List.of(
        new Rule(
            "cli leaves ZooKeeper to dlm.zookeeper",
            noClasses()
                .that()
                .resideInAPackage(root + ".cli..")
                .should()
                .dependOnClassesThat()
                .resideInAnyPackage(DlmRules.ZOOKEEPER)),
        CoreRules.noCycles(root, "cli"),
        EnvRules.time(root, "cli"),
        EnvRules.chance(root, "cli"));
  }
}

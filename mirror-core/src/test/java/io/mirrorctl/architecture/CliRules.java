package io.mirrorctl.architecture;

import static com.tngtech.archunit.lang.syntax.ArchRuleDefinition.noClasses;

import java.util.List;

/** The dependency rules of the command-line modules. See the map in ARCHITECTURE.md. */
public final class CliRules {
  private CliRules() {}

  /**
   * Returns the rules of mirror-cli and mirror-attach.
   *
   * @param root the parent package of {@code cli}
   */
  public static List<Rule> under(String root) {
    return List.of(
        new Rule(
            "cli leaves ZooKeeper to dlm.zookeeper",
            noClasses()
                .that()
                .resideInAnyPackage(root + ".cli..", root + ".attach..")
                .should()
                .dependOnClassesThat()
                .resideInAnyPackage(DlmRules.ZOOKEEPER)),
        new Rule(
            "cli logs by System.Logger alone",
            noClasses()
                .that()
                .resideInAnyPackage(root + ".cli..", root + ".attach..")
                .and()
                .haveNameNotMatching(".*\\.(LazyLoggerFinder|LogSetup|LogSetup\\$Provider)")
                .should()
                .dependOnClassesThat()
                .resideInAnyPackage("org.slf4j..", "java.util.logging..")),
        CoreRules.noCycles(root, "cli"),
        EnvRules.time(root, "cli"),
        EnvRules.randomness(root, "cli"),
        EnvRules.time(root, "attach"),
        EnvRules.randomness(root, "attach"));
  }
}

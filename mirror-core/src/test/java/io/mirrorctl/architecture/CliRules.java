package io.mirrorctl.architecture;

import static com.tngtech.archunit.base.DescribedPredicate.not;
import static com.tngtech.archunit.core.domain.JavaClass.Predicates.resideInAnyPackage;
import static com.tngtech.archunit.lang.syntax.ArchRuleDefinition.noClasses;

import java.util.List;
import java.util.stream.Stream;

/** The dependency rules of the command-line modules. See the map in ARCHITECTURE.md. */
public final class CliRules {
  private CliRules() {}

  /**
   * Returns the rules of mirror-cli and mirror-attach.
   *
   * @param root the parent package of {@code cli}
   */
  public static List<Rule> under(String root) {
    String[] standalone =
        Stream.of("bench", "demo", "simulate", "soak", "command.base", "output")
            .map(name -> root + ".cli." + name)
            .toArray(String[]::new);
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
        new Rule(
            "the output and the trial commands use no other command",
            noClasses()
                .that()
                .resideInAnyPackage(standalone)
                .should()
                .dependOnClassesThat(
                    resideInAnyPackage(root + ".cli..", root + ".attach..")
                        .and(not(resideInAnyPackage(standalone))))),
        CoreRules.noCycles(root, "cli"),
        EnvRules.time(root, "cli"),
        EnvRules.randomness(root, "cli"),
        EnvRules.time(root, "attach"),
        EnvRules.randomness(root, "attach"));
  }
}

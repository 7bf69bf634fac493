package io.mirrorctl.architecture;

import static com.tngtech.archunit.lang.syntax.ArchRuleDefinition.noClasses;

import java.util.List;

/** The dependency rules of the lock manager. See the map in ARCHITECTURE.md. */
public final class DlmRules {
  static final String[] ZOOKEEPER = {"org.apache.curator..", "org.apache.zookeeper.."};

  private DlmRules() {}

  /**
   * Returns the rules of mirror-dlm.
   *
   * @param root the parent package of {@code dlm}
   */
  public static List<Rule> under(String root) {
    String dlm = root + ".dlm.";
    return List.of(
        new Rule(
            "only dlm.zookeeper knows ZooKeeper",
            noClasses()
                .that()
                .resideInAPackage(dlm + ".")
                .and()
                .resideOutsideOfPackage(dlm + "zookeeper..")
                .and()
                .doNotHaveFullyQualifiedName(dlm + "Locks")
                .should()
                .dependOnClassesThat()
                .resideInAnyPackage(ZOOKEEPER)),
        new Rule(
            "dlm.lock is pure: it uses no other package of dlm",
            noClasses()
                .that()
                .resideInAPackage(dlm + "lock..")
                .should()
                .dependOnClassesThat()
                .resideInAnyPackage(dlm + "member..", dlm + "message..", dlm + "zookeeper..")),
        new Rule(
            "dlm.record uses the store, and what lockspaces know of their node",
            noClasses()
                .that()
                .resideInAPackage(dlm + "record..")
                .should()
                .dependOnClassesThat()
                .resideInAnyPackage(dlm + "member..", dlm + "message..", dlm + "zookeeper..")),
        new Rule(
            "the rest of dlm, but for the door, runs without ZooKeeper",
            noClasses()
                .that()
                .resideInAPackage(dlm + ".")
                .and()
                .resideOutsideOfPackage(dlm + "zookeeper..")
                .and()
                .doNotHaveFullyQualifiedName(dlm + "LockManager")
                .and()
                .doNotHaveFullyQualifiedName(dlm + "Locks")
                .should()
                .dependOnClassesThat()
                .resideInAPackage(dlm + "zookeeper..")),
        new Rule(
            "nothing of dlm uses its simulation",
            noClasses()
                .that()
                .resideInAPackage(dlm + ".")
                .and()
                .resideOutsideOfPackage(dlm + "simulation..")
                .should()
                .dependOnClassesThat()
                .resideInAPackage(dlm + "simulation..")),
        new Rule(
            "dlm logs by System.Logger alone",
            noClasses()
                .that()
                .resideInAnyPackage(dlm + ".")
                .and()
                .resideOutsideOfPackage(dlm + "log")
                .should()
                .dependOnClassesThat()
                .resideInAnyPackage("org.slf4j..", "java.util.logging..")),
        CoreRules.noCycles(root, "dlm"),
        EnvRules.time(root, "dlm"),
        EnvRules.parking(root, "dlm"),
        EnvRules.randomness(root, "dlm", "dlm.simulation"),
        EnvRules.threads(root, "dlm", "dlm.zookeeper", "dlm.simulation"));
  }
}

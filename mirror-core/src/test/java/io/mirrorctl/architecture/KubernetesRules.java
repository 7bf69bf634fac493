package io.mirrorctl.architecture;

import static com.tngtech.archunit.lang.syntax.ArchRuleDefinition.noClasses;

import java.util.List;

/** The dependency rules of mirror-kubernetes. See the map in ARCHITECTURE.md. */
public final class KubernetesRules {
  private KubernetesRules() {}

  /**
   * Returns the rules.
   *
   * @param root the parent package of {@code kubernetes}
   */
  public static List<Rule> under(String root) {
    String module = root + ".kubernetes";
    return List.of(
        new Rule(
            "the CSI services work without an API server",
            noClasses()
                .that()
                .resideInAnyPackage(module + ".csi", module + ".controller", module + ".node")
                .should()
                .dependOnClassesThat()
                .resideInAnyPackage("io.fabric8..", module + ".reconcile", module + ".eviction")),
        new Rule(
            "the reconcilers reach the CSI services only through gRPC, as sidecars would",
            noClasses()
                .that()
                .resideInAPackage(module + ".reconcile")
                .should()
                .dependOnClassesThat()
                .resideInAnyPackage(module + ".controller", module + ".node")),
        new Rule(
            "no package of kubernetes uses the process that connects them",
            noClasses()
                .that()
                .resideInAPackage(module + ".*..")
                .should()
                .dependOnClassesThat()
                .resideInAPackage(module)),
        new Rule(
            "kubernetes leaves ZooKeeper to the node",
            noClasses()
                .that()
                .resideInAPackage(module + "..")
                .should()
                .dependOnClassesThat()
                .resideInAnyPackage(DlmRules.ZOOKEEPER)),
        CoreRules.noCycles(root, "kubernetes"),
        EnvRules.time(root, "kubernetes"),
        EnvRules.randomness(root, "kubernetes"));
  }
}

package io.mirrorctl.architecture;

import static com.tngtech.archunit.lang.syntax.ArchRuleDefinition.noClasses;

import com.tngtech.archunit.base.DescribedPredicate;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Future;

/** The dependency rules of the cluster's protocols. See the map in ARCHITECTURE.md. */
public final class ClusterRules {
  private static final Map<String, List<String>> MAY_USE =
      Map.of(
          "cluster",
          List.of("dlm.lock", "dlm.log", "dlm.member", "dlm.message", "dlm.record", "dlm.store"),
          "cluster.reconcile",
          List.of("dlm.log"),
          "cluster.shutdown",
          List.of("dlm.log", "dlm.store"),
          "cluster.upgrade",
          List.of("dlm.store"),
          "cluster.simulation",
          List.of(
              "cluster",
              "cluster.reconcile",
              "dlm.lock",
              "dlm.member",
              "dlm.message",
              "dlm.record",
              "dlm.simulation",
              "dlm.store"));

  private static final Set<String> WAITS = Set.of("get", "join", "getNow", "resultNow");

  private ClusterRules() {}

  /**
   * Returns the rules of mirror-cluster and of its simulation.
   *
   * @param root the parent package of {@code cluster}
   */
  public static List<Rule> under(String root) {
    return List.of(
        PackageMap.of(root, "cluster", MAY_USE),
        new Rule(
            "cluster waits for futures only through Await",
            noClasses()
                .that()
                .resideInAPackage(root + ".cluster")
                .should()
                .callMethodWhere(
                    DescribedPredicate.describe(
                        "the future is waited for",
                        call ->
                            call.getTargetOwner().isAssignableTo(Future.class)
                                && WAITS.contains(call.getName())))),
        EnvRules.time(root, "cluster"),
        EnvRules.parking(root, "cluster"),
        EnvRules.randomness(root, "cluster", "cluster.simulation"),
        EnvRules.threads(root, "cluster", "cluster.simulation"));
  }
}

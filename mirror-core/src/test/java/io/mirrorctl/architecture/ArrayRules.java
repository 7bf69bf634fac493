package io.mirrorctl.architecture;

import static com.tngtech.archunit.base.DescribedPredicate.describe;
import static com.tngtech.archunit.lang.conditions.ArchConditions.be;
import static com.tngtech.archunit.lang.conditions.ArchConditions.have;
import static com.tngtech.archunit.lang.syntax.ArchRuleDefinition.classes;
import static com.tngtech.archunit.lang.syntax.ArchRuleDefinition.codeUnits;
import static com.tngtech.archunit.lang.syntax.ArchRuleDefinition.noClasses;
import static com.tngtech.archunit.lang.syntax.ArchRuleDefinition.noFields;

import com.google.common.collect.ImmutableList;
import com.tngtech.archunit.base.DescribedPredicate;
import com.tngtech.archunit.core.domain.JavaClass;
import com.tngtech.archunit.core.domain.JavaCodeUnit;
import java.util.List;
import java.util.regex.Pattern;

/**
 * The layers inside {@code core.array}. Released types must stay in that package, so it contains
 * two layers: the contract, which every layer may use, and the facade, which no other layer may
 * use. Each package below {@code internal} is one more layer.
 */
final class ArrayRules {
  static final String CONTRACT = "contract";
  static final String FACADE = "facade";

  /** The layers from the lowest to the highest. Layers of the same level do not use each other. */
  static final List<List<String>> LEVELS =
      List.of(
          List.of(CONTRACT),
          List.of("member"),
          List.of("membership"),
          List.of("io"),
          List.of("metadata"),
          List.of("assembly"),
          List.of("integrity", "atomic", "ownership"),
          List.of("sync"),
          List.of("management"),
          List.of("lifecycle"),
          List.of("peer"),
          List.of(FACADE));

  static final List<String> LAYERS = LEVELS.stream().flatMap(List::stream).toList();

  /** The types of the contract and their nested types. The rest of the package is the facade. */
  private static final Pattern CONTRACT_TYPES =
      Pattern.compile(
          "(ArrayControl|ArrayEvent|ArrayException|ArrayOptions|ArrayStatus|ArrayWait"
              + "|ClusterPort|MemberState|Mismatch|NextBitmap|PeerChecksumRequestHandler"
              + "|IncompleteArrayException|LateWriteImpact|LateWriteRange|SingleNodeCoordinator"
              + "|ReadPolicy|RefusedByPeerException|SearchTime|WritesInFlightException"
              + "|SnapshotHold|SoleWriterControl|SyncSpace"
              + "|Checksums[$](Status|Verify)|SyncWork[$]Action)([$].*)?");

  /**
   * The most parameters that a constructor or a method of a component may have. A class that needs
   * more has too many jobs, or should take the records of the layers that it uses.
   */
  static final int MAX_PARAMETERS = 15;

  /** The most components that the record of a layer may have. */
  static final int MAX_LAYER_COMPONENTS = 7;

  /** The records that connect the layers, and their nested records. */
  private static final Pattern WIRING_RECORDS =
      Pattern.compile(".*[.](\\w+Layer|ArrayContext)([$].*)?");

  private final String array;

  /** Creates the rules for the {@code core.array} package below the given root package. */
  ArrayRules(String root) {
    this.array = root + ".core.array";
  }

  List<Rule> rules() {
    var rules = ImmutableList.<Rule>builder();
    for (String layer : LAYERS.subList(0, LAYERS.size() - 1)) {
      rules.add(
          new Rule(
              nameOfRule(layer),
              noClasses()
                  .that(in(List.of(layer)))
                  .should()
                  .dependOnClassesThat(in(forbiddenFor(layer)))));
    }
    return rules
        .add(
            new Rule(
                "every class of core.array belongs to a layer",
                classes().that().resideInAPackage(array + "..").should(be(in(LAYERS)))))
        .add(
            new Rule(
                "the components of core.array have short parameter lists",
                codeUnits()
                    .that()
                    .areDeclaredInClassesThat(in(forbiddenFor(CONTRACT)))
                    .should(
                        have(
                            describe(
                                "at most " + MAX_PARAMETERS + " parameters",
                                (JavaCodeUnit unit) ->
                                    unit.getParameters().size() <= MAX_PARAMETERS)))))
        .add(
            new Rule(
                "the record of a layer of core.array is small",
                classes()
                    .that(wiringRecords())
                    .should(
                        have(
                            describe(
                                "at most " + MAX_LAYER_COMPONENTS + " components",
                                (JavaClass type) ->
                                    type.getFields().size() <= MAX_LAYER_COMPONENTS)))))
        .add(
            // This also keeps the records from containing each other, so none can offer everything.
            new Rule(
                "only MirrorArray keeps the record of a layer",
                noFields()
                    .that()
                    .areDeclaredInClassesThat()
                    .doNotHaveFullyQualifiedName(array + ".MirrorArray")
                    .should()
                    .haveRawType(wiringRecords())))
        .build();
  }

  static String nameOfRule(String layer) {
    return "the " + layer + " layer of core.array uses only the layers below it";
  }

  /** Returns the other layers of the same level, and all layers of higher levels. */
  static List<String> forbiddenFor(String layer) {
    return LEVELS.stream()
        .dropWhile(level -> !level.contains(layer))
        .flatMap(List::stream)
        .filter(other -> !other.equals(layer))
        .toList();
  }

  /** Returns the layer of a class, or an empty string if it is outside all layers. */
  String layerOf(JavaClass type) {
    JavaClass element = type.getBaseComponentType();
    String name = element.getPackageName();
    if (name.equals(array)) {
      return CONTRACT_TYPES.matcher(element.getName().substring(array.length() + 1)).matches()
          ? CONTRACT
          : FACADE;
    }
    String internal = array + ".internal.";
    return name.startsWith(internal) ? name.substring(internal.length()) : "";
  }

  private DescribedPredicate<JavaClass> wiringRecords() {
    return describe(
        "the record of a layer",
        type -> !layerOf(type).isEmpty() && WIRING_RECORDS.matcher(type.getName()).matches());
  }

  private DescribedPredicate<JavaClass> in(List<String> layers) {
    return describe("in the layers " + layers, type -> layers.contains(layerOf(type)));
  }
}

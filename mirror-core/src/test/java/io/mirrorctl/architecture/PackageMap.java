package io.mirrorctl.architecture;

import static com.tngtech.archunit.lang.syntax.ArchRuleDefinition.classes;

import com.tngtech.archunit.core.domain.Dependency;
import com.tngtech.archunit.core.domain.JavaClass;
import com.tngtech.archunit.lang.ArchCondition;
import com.tngtech.archunit.lang.ConditionEvents;
import com.tngtech.archunit.lang.SimpleConditionEvent;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;

/** Requires that each package of a module is listed, and uses only what is listed for it. */
final class PackageMap extends ArchCondition<JavaClass> {
  private static final Pattern LIBRARIES =
      Pattern.compile(
          "|(java|com\\.google\\.common|com\\.google\\.errorprone|org\\.jspecify)\\..*");

  private final String prefix;
  private final Map<String, List<String>> mayUse;

  private PackageMap(String root, Map<String, List<String>> mayUse) {
    super("use only the packages that are listed for theirs");
    this.prefix = root + ".";
    this.mayUse = mayUse;
  }

  /**
   * Returns the rule for the packages at and below {@code module}.
   *
   * @param mayUse what each package may use besides itself, the engine, the JDK and Guava. All
   *     names are relative to {@code root}.
   */
  static Rule of(String root, String module, Map<String, List<String>> mayUse) {
    return new Rule(
        "each package of " + module + " uses only what is listed for it",
        classes()
            .that()
            .resideInAPackage(root + "." + module + "..")
            .should(new PackageMap(root, mayUse)));
  }

  @Override
  public void check(JavaClass type, ConditionEvents events) {
    String own = type.getPackageName().substring(prefix.length());
    List<String> listed = mayUse.get(own);
    if (listed == null) {
      events.add(SimpleConditionEvent.violated(type, type.getName() + " is in no listed package"));
      return;
    }
    for (Dependency use : type.getDirectDependenciesFromSelf()) {
      if (!isAllowed(use.getTargetClass().getBaseComponentType().getPackageName(), own, listed)) {
        events.add(SimpleConditionEvent.violated(use, use.getDescription()));
      }
    }
  }

  private boolean isAllowed(String used, String own, List<String> listed) {
    if (!used.startsWith(prefix)) {
      return LIBRARIES.matcher(used).matches();
    }
    String name = used.substring(prefix.length());
    return name.equals(own) || listed.contains(name) || name.matches("core(\\..*)?");
  }
}

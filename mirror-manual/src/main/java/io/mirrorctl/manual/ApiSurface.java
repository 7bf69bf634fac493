package io.mirrorctl.manual;

import static com.google.common.collect.ImmutableList.toImmutableList;
import static java.util.Comparator.comparing;
import static java.util.stream.Collectors.joining;

import com.google.common.collect.ImmutableList;
import com.google.common.reflect.ClassPath;
import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.env.Internal;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.lang.reflect.Constructor;
import java.lang.reflect.Executable;
import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.RecordComponent;
import java.lang.reflect.Type;
import java.util.Arrays;
import java.util.List;
import java.util.Set;
import java.util.stream.Stream;

/** The Java API, as {@link Api} and {@link Internal} declare it. */
final class ApiSurface {
  /** Every class or every enum has these methods. */
  private static final Set<String> IMPLIED =
      Set.of("equals", "hashCode", "toString", "values", "valueOf");

  private ApiSurface() {}

  /** Returns the types of the API on the class path, sorted by package and name. */
  static ImmutableList<Class<?>> types() {
    try {
      return ClassPath.from(ApiSurface.class.getClassLoader()).getAllClasses().stream()
          .filter(type -> type.getName().startsWith("io.mirrorctl."))
          // Tests may be on the class path without the libraries that they need.
          .filter(type -> !type.url().toString().matches(".*(-tests\\.jar!|/test-classes)/.*"))
          .<Class<?>>map(ClassPath.ClassInfo::load)
          .filter(ApiSurface::isApi)
          .sorted(comparing(Class<?>::getPackageName).thenComparing(Class::getName))
          .collect(toImmutableList());
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  static boolean isApi(Class<?> type) {
    Class<?> outer = type.getDeclaringClass();
    return isAccessible(type.getModifiers())
        && !type.isAnnotationPresent(Internal.class)
        && (type.isAnnotationPresent(Api.class) || (outer != null && isApi(outer)));
  }

  /**
   * Describes a type of the API with qualified names. The first line is its kind, and each further
   * line is a supertype or a member.
   */
  static ImmutableList<String> describe(Class<?> type) {
    return Stream.of(
            Stream.of(kind(type)),
            supertypes(type).map(parent -> "extends " + parent.getTypeName()),
            Stream.of(type.getDeclaredFields())
                .filter(field -> isAccessible(field.getModifiers()))
                .filter(field -> !field.isAnnotationPresent(Internal.class))
                .sorted(comparing(Field::getName))
                .map(ApiSurface::signature),
            Stream.of(type.getDeclaredConstructors())
                .filter(constructor -> isOffered(constructor) && !takesInternal(constructor))
                .map(constructor -> "new" + parameters(constructor))
                .sorted(),
            Stream.of(type.getDeclaredMethods())
                .filter(method -> isOffered(method) && !IMPLIED.contains(method.getName()))
                .sorted(comparing(Method::getName).thenComparing(ApiSurface::parameters))
                .map(ApiSurface::signature))
        .flatMap(lines -> lines)
        .collect(toImmutableList());
  }

  /** Removes the packages from the names in a text. */
  static String unqualified(String text) {
    return text.replaceAll("\\b(?:[a-z][a-z0-9]*\\.)+(?=[A-Z])", "").replace('$', '.');
  }

  private static String kind(Class<?> type) {
    if (type.isEnum() || type.isRecord()) {
      return type.isEnum() ? "enum" : "record";
    }
    return (type.isSealed() ? "sealed " : "")
        + (Modifier.isFinal(type.getModifiers()) ? "final " : "")
        + (type.isInterface() ? "interface" : "class");
  }

  /** Omits the interfaces that only mirrorctl uses, and the superclasses that the kind implies. */
  private static Stream<Type> supertypes(Class<?> type) {
    Class<?> parent = type.getSuperclass();
    boolean isImplied = parent == Object.class || type.isEnum() || type.isRecord();
    return Stream.concat(
        Stream.ofNullable(isImplied ? null : parent),
        Stream.of(type.getInterfaces())
            .filter(face -> isApi(face) || !face.getName().startsWith("io.mirrorctl.")));
  }

  private static boolean isAccessible(int modifiers) {
    return Modifier.isPublic(modifiers) || Modifier.isProtected(modifiers);
  }

  private static boolean isOffered(Executable member) {
    return isAccessible(member.getModifiers())
        && !member.isSynthetic()
        && !member.isAnnotationPresent(Internal.class);
  }

  /** Returns whether this is the canonical constructor of a record with an internal component. */
  private static boolean takesInternal(Constructor<?> constructor) {
    if (!constructor.getDeclaringClass().isRecord()) {
      return false;
    }
    List<RecordComponent> all = List.of(constructor.getDeclaringClass().getRecordComponents());
    return Arrays.equals(
            constructor.getParameterTypes(), all.stream().map(RecordComponent::getType).toArray())
        && all.stream().anyMatch(one -> one.getAccessor().isAnnotationPresent(Internal.class));
  }

  private static String signature(Field field) {
    return field.isEnumConstant()
        ? field.getName()
        : "%s%s %s"
            .formatted(
                Modifier.isStatic(field.getModifiers()) ? "static " : "",
                field.getGenericType().getTypeName(),
                field.getName());
  }

  private static String signature(Method method) {
    // Programs cannot implement a sealed type, so it may gain abstract methods.
    int shown = Modifier.STATIC | (method.getDeclaringClass().isSealed() ? 0 : Modifier.ABSTRACT);
    return "%s %s %s%s"
        .formatted(
            Modifier.toString(method.getModifiers() & shown),
            method.getGenericReturnType().getTypeName(),
            method.getName(),
            parameters(method))
        .strip();
  }

  private static String parameters(Executable member) {
    String all = names(member.getGenericParameterTypes());
    String thrown = names(member.getGenericExceptionTypes());
    return "(%s)%s"
        .formatted(
            member.isVarArgs() ? all.replaceFirst("\\[]$", "...") : all,
            thrown.isEmpty() ? "" : " throws " + thrown);
  }

  private static String names(Type[] types) {
    return Stream.of(types).map(Type::getTypeName).collect(joining(", "));
  }
}

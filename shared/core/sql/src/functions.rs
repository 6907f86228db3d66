//! The built-in functions of common databases that have no side effects.

use sqlparser::ast::ObjectName;

const PURE: [&str; 7] = [
    // Aggregates and windows.
    "count count_big sum total avg min max median mode stddev stddev_pop stddev_samp variance var_pop var_samp corr \
     bool_and bool_or every any_value array_agg string_agg group_concat listagg percentile_cont percentile_disc grouping \
     rollup cube row_number rank dense_rank percent_rank cume_dist ntile lag lead first_value last_value nth_value",
    // Conditions and types.
    "coalesce nullif ifnull isnull nvl if iif greatest least row typeof pg_typeof",
    // Numbers.
    "abs ceil ceiling floor round trunc mod div power pow sqrt exp ln log log2 log10 sign pi sin cos tan asin acos atan \
     atan2 degrees radians random rand width_bucket to_number",
    // Strings.
    "lower upper initcap length len char_length character_length octet_length substr substring substring_index left \
     right trim ltrim rtrim btrim lpad rpad concat concat_ws replace translate reverse instr locate position strpos \
     charindex split_part starts_with format printf ascii chr char hex md5 regexp_like regexp_match regexp_matches \
     regexp_replace regexp_substr to_tsvector to_tsquery plainto_tsquery ts_rank",
    // Times.
    "now current_date current_time current_timestamp localtime localtimestamp curdate getdate date time datetime year \
     quarter month week day hour minute second dayofweek weekday age date_trunc date_part datepart date_add dateadd \
     date_sub datediff timestampdiff date_format strftime julianday unixepoch unix_timestamp from_unixtime last_day \
     make_date to_char to_date to_timestamp str_to_date timezone",
    // JSON and arrays.
    "json json_extract json_value json_unquote json_type json_valid json_object json_array json_array_length json_each \
     json_tree json_agg json_arrayagg json_group_array json_group_object json_build_object jsonb_agg jsonb_build_object \
     jsonb_array_length jsonb_array_elements jsonb_array_elements_text jsonb_each jsonb_object_keys jsonb_typeof to_json \
     to_jsonb row_to_json array array_length array_to_string string_to_array cardinality unnest generate_series",
    // The schema.
    "version sqlite_version database current_database current_schema current_user user pragma_table_info format_type \
     pg_size_pretty pg_relation_size pg_total_relation_size",
];

/// A name with quotes or another schema may be that of a user's function.
pub(crate) fn is_pure(name: &ObjectName) -> bool {
    let name = name.to_string().to_ascii_lowercase();
    let name = name.strip_prefix("pg_catalog.").unwrap_or(&name);
    PURE.iter()
        .flat_map(|it| it.split(' '))
        .any(|it| it == name)
}

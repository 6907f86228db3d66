"""Writes the workbooks in this directory. Requires openpyxl, XlsxWriter and LibreOffice."""

import datetime
import pathlib
import subprocess
import tempfile

import openpyxl
import xlsxwriter
from openpyxl.styles import Font

HERE = pathlib.Path(__file__).parent


def payouts() -> openpyxl.Workbook:
    """A list as an accountant keeps it: a title, formats, formulas, a hidden row and a total."""
    book = openpyxl.Workbook()
    book.active.title = "Notes"
    book.active.append(["Prepared by finance"])
    sheet = book.create_sheet("March")
    sheet.append(["Payouts in March"])
    sheet.append([])
    sheet.append(["Name", "Account", "Amount", "Due"])
    sheet.append(["Müller, Söhne", 123456, 1250.5, datetime.date(2026, 2, 1)])
    sheet.append(["North Supply", "00987654", "=0.1+0.2", "2026-02-03"])
    sheet.append(["Filtered", 11111111, 7])
    sheet.append(["Card", 1234567890123456789, 1])
    sheet.append(["Lookup", 22222222, "=1/0"])
    sheet.append(["Withdrawn", 33333333, 2])
    sheet.append(["Everyone", "all", "=SUM(C4:C7)"])
    sheet.row_dimensions[6].hidden = True
    sheet["C9"].font = Font(strike=True)
    sheet["B4"].number_format = "00000000"
    for row in range(4, 11):
        sheet[f"C{row}"].number_format = "#,##0.00\\ [$€-407]"
    return book


def months() -> None:
    book = xlsxwriter.Workbook(HERE / "xlsxwriter.xlsx", {"date_1904": True})
    date = book.add_format({"num_format": "mm/dd/yy"})
    dollars = book.add_format({"num_format": "[$$-409]#,##0.00"})
    for name in ["January", "February"]:
        sheet = book.add_worksheet(name)
        columns = [{"header": it} for it in ["Name", "Account", "Amount", "Due", "Currency"]]
        columns[2]["total_function"] = "sum"
        sheet.add_table("B2:F6", {"columns": columns, "total_row": True})
        rows = [("Ann", 12, "USD"), ("Bob", "=2*3", "USD"), ("Cy", 5, "EUR")]
        for row, (payee, amount, currency) in enumerate(rows, 2):
            sheet.write_row(row, 1, [payee, f"0000000{row}"])
            sheet.write(row, 3, amount, dollars)
            sheet.write(row, 4, datetime.date(2026, 1, 2), date)
            sheet.write(row, 5, currency)
    book.close()


payouts().save(HERE / "openpyxl.xlsx")
months()
with tempfile.TemporaryDirectory() as directory:
    source = pathlib.Path(directory, "libreoffice.xlsx")
    payouts().save(source)
    subprocess.run(["soffice", "--headless", "--convert-to", "xlsx", "--outdir", HERE, source], check=True)
